// Erases keys while others write them, and checks the rule ERASURE: no read, by key or of the whole partition, returns a record whose erasure was acknowledged,
// and no file has one whose erasure is reported as complete. SAME-AS-SCAN and the model check that nothing else goes.
import type { ReadFrom } from '../../../src/client/reads/replica-choice.ts'
import type { Offset } from '../../../src/model/ids.ts'
import { randomElement } from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { filesContaining } from '../../io/storage/file-search.ts'
import { demand } from '../invariants/violation.ts'
import { nodesOf, sleep } from '../run/operator.ts'
import { REQUEST_TIMEOUT_MS, tolerate } from '../transactions/load-context.ts'
import { decodeText, type KeyContext, openTopic, pauseMs, randomKey, type TextTopic } from './key-context.ts'
import { ACCOUNTS } from './key-plan.ts'

const STEP_EVERY_MS = 300
const PLAIN_READ_RECORDS = 100

export class KeyEraser {
  readonly #context: KeyContext
  readonly #process: SimulatedClient
  readonly #accounts: TextTopic
  /** The last receipt of each erased key. */
  readonly #erased = new Map<string, { readonly offset: Offset; readonly token: string }>()

  constructor(context: KeyContext) {
    this.#context = context
    this.#process = context.cluster.client()
    this.#accounts = openTopic(this.#process, ACCOUNTS)
  }

  /** Until the cluster has recovered. */
  async run(): Promise<void> {
    const context = this.#context
    const random = context.random('eraser')
    const loop = async (step: (erasedKey: string | undefined) => unknown): Promise<void> => {
      while (!context.isStopping()) {
        const key = this.#erased.size === 0 ? undefined : randomElement(random, [...this.#erased.keys()])
        await Promise.resolve(step(key)).catch((error) => tolerate(context, this.#process.name, error))
        await sleep(this.#process.clock, pauseMs(context, random, STEP_EVERY_MS))
      }
    }
    await Promise.all([
      loop(() => context.isCalm() || this.#erase(randomKey(context, random))),
      loop(
        (key) =>
          key && this.#checkRead(key, randomElement<ReadFrom>(random, ['leader', ...nodesOf(context.plan)])),
      ),
      loop((key) => key && this.#checkStatus(key)),
    ])
  }

  /** null once every replica has applied every acknowledged erasure. */
  async whyPending(): Promise<string | null> {
    const reasons = await Promise.all([...this.#erased.keys()].map((key) => this.#checkStatus(key)))
    return reasons.find((why) => why !== null) ?? null
  }

  async #erase(key: string): Promise<void> {
    this.#erased.set(key, await this.#accounts.erase(key, { timeout: REQUEST_TIMEOUT_MS }))
    await this.#checkRead(key, 'leader')
  }

  async #checkRead(key: string, readFrom: ReadFrom): Promise<void> {
    const { offset, token } = this.#erased.get(key)!
    const partition = this.#context.partitionOf(ACCOUNTS, key)
    // The plain read takes the latest records, because the cleaner has soon removed the older erased ones.
    for (const range of [
      { keys: [key], from: 'beginning' },
      { from: { last: PLAIN_READ_RECORDS } },
    ] as const) {
      const { records, brokerId } = await this.#process.client.read({
        ...{ topic: ACCOUNTS, partition, readFrom, ...range },
        ...{ after: token, isolation: 'read_uncommitted', timeoutMs: 1_000 },
      })
      const erased = records.find(
        (record) => record.offset < offset && record.key !== null && decodeText(record.key) === key,
      )
      demand(
        erased === undefined,
        'ERASURE',
        () => `node ${brokerId} returned ${key} at ${erased!.offset}, which was erased at ${offset}`,
      )
    }
  }

  /** @returns why a replica is pending, or null */
  async #checkStatus(key: string): Promise<string | null> {
    const { cluster, logOf, onMark } = this.#context
    const { offset } = this.#erased.get(key)!
    const status = await this.#accounts.erasureStatus(key, { offset, timeout: 2 * REQUEST_TIMEOUT_MS })
    demand(
      status !== null && status.offset >= offset,
      'ERASURE',
      () => `the erasure of ${key} at ${offset} has the status ${JSON.stringify(status)}`,
    )
    const values = logOf(ACCOUNTS, key)
      .history(key)
      .flatMap((record) => (record.offset < offset ? (record.value ?? []) : []))
    for (const { id, fileSystem, dataDir, server } of status!.complete ? cluster.runningNodes() : []) {
      const topicId = server.broker?.image.topicIds.get(ACCOUNTS)
      if (topicId === undefined || !server.broker!.image.brokers.has(id)) continue
      // Other topics are left out, because the timer topic has copies of delayed records.
      const found = filesContaining(fileSystem, `${dataDir}/topics/${topicId}`, values)
      demand(
        found.length === 0,
        'ERASURE',
        () => `the erasure of ${key} at ${offset} is complete, but node ${id} has ${found.join()}`,
      )
      if (values.length > 0) onMark('erasure complete, and no file has its values')
    }
    const scheduled = status!.pending.find(({ reason }) => reason === 'scheduled')
    // A deleted marker leaves its segment after a wait by the monotonic clock, which takes no steps.
    const isDeleted = status!.offset < this.#context.logStartOf(this.#context.partitionOf(ACCOUNTS, key))
    return scheduled === undefined || isDeleted
      ? null
      : `node ${scheduled.brokerId} does not erase ${key} at ${status!.offset}`
  }
}
