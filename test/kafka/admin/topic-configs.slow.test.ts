import { describe, expect, it } from 'vitest'
import { batchOf, record } from '../../formats/record/batches.ts'
import { produce, startCalmCluster } from '../data/calls.ts'
import { KafkaSocket } from '../kafka-socket.ts'

const MIB = 1024 ** 2

describe('topic configs of Kafka', () => {
  it('max.message.bytes above 8 MiB -> echoed, but the limit in effect and in the metadata is 8 MiB', async () => {
    await using cluster = await startCalmCluster()
    const client = cluster.client()
    const kafka = await KafkaSocket.open(cluster.kafka[0]!)
    const [name, value] = ['max.message.bytes', String(20 * MIB)]
    await client.admin.createTopic({ name: 'large', configs: { [name]: value } })
    expect((await client.admin.describeTopic('large')).configs).toEqual({ [name]: value })
    const { topics } = await client.admin.surveys.metadata()
    expect(topics.find((topic) => topic.name === 'large')!.configs).toMatchObject([
      { value: String(8 * MIB) },
    ])
    const why = expect.stringMatching(/8388608.*(however high max.message.bytes is|No setting allows more)/)
    expect(await produce(kafka, 'large', batchOf([record('x'.repeat(9 * MIB))]))).toMatchObject({
      errorCode: 10,
      errorMessage: why,
    })
    await expect(
      client.producer().send({ topic: 'large', value: new Uint8Array(9 * MIB) }),
    ).rejects.toMatchObject({ code: 'RECORD_TOO_LARGE', message: why })
    expect(await produce(kafka, 'large', batchOf([record('x'.repeat(7 * MIB))]))).toMatchObject({
      errorCode: 0,
    })
  })
})
