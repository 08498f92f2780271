import { describe, expect, it } from 'vitest'
import { electLeadersApi } from '../../../src/formats/kafka-wire/apis/cluster-admin.ts'
import { VirtualKafka } from '../transactions/virtual-kafka.ts'

describe('ElectLeaders', () => {
  it('an unclean election, and the first replica has the least -> the longest log leads', async () => {
    const kafka = await new VirtualKafka({ 'log.journal.bytes': 0 }).start()
    const { stage } = kafka
    const { nodes } = stage
    const topic = await stage.createTopic({ name: 'lazy', configs: { 'flush.messages': '1000' } })
    await topic.untilFull()
    const first = stage.node(topic.image.replicas[0]!)
    await topic.send(['a'])
    first.kill()
    await topic.send(['b'])
    for (const node of nodes) if (node !== first) node.kill()
    first.start()
    for (const node of nodes) if (node !== first) node.start()
    await stage.untilAllReady()
    expect(topic.image.leader).toBeNull()

    const request = { electionType: 1, topicPartitions: null }
    expect(await kafka.connect(first).call(electLeadersApi, 2, request)).toMatchObject({
      replicaElectionResults: [{ topic: 'lazy', partitionResult: [{ partitionId: 0, errorCode: 0 }] }],
    })
    expect(await topic.readAll()).toEqual(['a', 'b'])
  })
})
