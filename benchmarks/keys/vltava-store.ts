import { bytes, type Client, type Topic } from '../../dist/client/node.js'
import { keyAt, type Store, VALUE } from './stage.js'

/** The index may lag behind a fast load. */
const TIMEOUT = '2m'

export class VltavaStore implements Store {
  readonly title: string
  readonly topic: Topic<Uint8Array>
  readonly #client: Client
  readonly #value: Uint8Array

  constructor(client: Client, name: string, value: Uint8Array = VALUE) {
    this.topic = client.topic(name, { value: bytes() })
    this.title = `Vltava, topic ${name}`
    this.#client = client
    this.#value = value
  }

  async create(partitions: number): Promise<this> {
    await this.topic.create({ partitions, replicationFactor: 3, keyIndex: true })
    return this
  }

  async load(count: number, keyOfRecord: (index: number) => string = keyAt): Promise<void> {
    const producer = this.#client.producer({ bufferBytes: 8 * 2 ** 20 })
    const errors: Error[] = []
    const onSettled = (error: Error | null): void => {
      if (error !== null) errors[0] ??= error
    }
    for (let index = 0; index < count && errors.length === 0; ) {
      if (
        producer.enqueue({ topic: this.topic.name, key: keyOfRecord(index), value: this.#value }, onSettled)
      )
        index++
      else await producer.writable()
    }
    await producer.flush()
    await producer.close()
    if (errors[0] !== undefined) throw errors[0]
  }

  async put(index: number, ifVersion: string | null): Promise<string> {
    return (await this.topic.append(keyAt(index), [this.#value], { ifVersion })).version
  }

  async get(index: number): Promise<void> {
    const key = keyAt(index)
    if ((await this.topic.get(key, { timeout: TIMEOUT }))?.key !== key) throw new Error(`Vltava lacks ${key}`)
  }
}
