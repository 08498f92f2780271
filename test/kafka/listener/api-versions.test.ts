// A client that is pinned to a release of Kafka sends that release's versions without asking, and retries for ever if one is missing.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { apiVersionsApi } from '../../../src/formats/kafka-wire/apis/metadata.ts'
import { expectGenerated } from '../../docs/documents.ts'
import { table } from '../../docs/markdown.ts'
import { KAFKA_APIS } from '../../formats/kafka-wire/api-table.ts'
import { KafkaSocket, type Received } from '../kafka-socket.ts'
import { Nodes } from '../nodes.ts'

/** What a broker of Apache Kafka 4.4.0 advertises for the APIs that Vltava has. */
const KAFKA_RANGES: Readonly<Record<string, string>> = {
  Produce: '0-13',
  Fetch: '4-18',
  ListOffsets: '1-11',
  Metadata: '0-13',
  OffsetCommit: '2-10',
  OffsetFetch: '1-10',
  FindCoordinator: '0-6',
  JoinGroup: '0-9',
  Heartbeat: '0-4',
  LeaveGroup: '0-5',
  SyncGroup: '0-5',
  DescribeGroups: '0-6',
  ListGroups: '0-5',
  SaslHandshake: '0-1',
  ApiVersions: '0-5',
  CreateTopics: '2-7',
  DeleteTopics: '1-6',
  DeleteRecords: '0-2',
  InitProducerId: '0-5',
  OffsetForLeaderEpoch: '2-4',
  AddPartitionsToTxn: '0-5',
  AddOffsetsToTxn: '0-4',
  EndTxn: '0-5',
  WriteTxnMarkers: '1-2',
  TxnOffsetCommit: '0-6',
  DescribeAcls: '1-3',
  CreateAcls: '1-3',
  DeleteAcls: '1-3',
  DescribeConfigs: '1-4',
  AlterConfigs: '0-2',
  AlterReplicaLogDirs: '1-2',
  DescribeLogDirs: '1-5',
  SaslAuthenticate: '0-2',
  CreatePartitions: '0-3',
  DeleteGroups: '0-3',
  ElectLeaders: '0-2',
  IncrementalAlterConfigs: '0-1',
  AlterPartitionReassignments: '0-1',
  ListPartitionReassignments: '0-0',
  OffsetDelete: '0-0',
  DescribeClientQuotas: '0-1',
  AlterClientQuotas: '0-1',
  DescribeUserScramCredentials: '0-0',
  AlterUserScramCredentials: '0-0',
  DescribeQuorum: '0-2',
  DescribeCluster: '0-2',
  DescribeProducers: '0-0',
  DescribeTransactions: '0-0',
  ListTransactions: '0-2',
  ConsumerGroupHeartbeat: '0-1',
  ConsumerGroupDescribe: '0-1',
  ListConfigResources: '0-1',
  DescribeTopicPartitions: '0-0',
  ShareGroupHeartbeat: '1-1',
  ShareGroupDescribe: '1-1',
  ShareFetch: '1-2',
  ShareAcknowledge: '1-2',
  DescribeShareGroupOffsets: '0-1',
  AlterShareGroupOffsets: '0-0',
  DeleteShareGroupOffsets: '0-0',
}
/** Only Kafka's brokers may send the later versions. */
const DIFFERENT_RANGES = { AddPartitionsToTxn: '0-3' }

const nodes = new Nodes()
let served: Received<typeof apiVersionsApi>['apiKeys']

beforeAll(async () => {
  const kafka = await KafkaSocket.open((await nodes.start()).kafka!)
  served = (await kafka.call(apiVersionsApi, 0, {})).apiKeys
})
afterAll(() => nodes.stop())

describe('the served versions', () => {
  it('every API -> the range of Kafka 4.4, except AddPartitionsToTxn', () => {
    const ranges = served.map(({ apiKey, minVersion, maxVersion }) => [
      KAFKA_APIS.get(apiKey)!.name,
      `${minVersion}-${maxVersion}`,
    ])
    expect(Object.fromEntries(ranges)).toEqual({ ...KAFKA_RANGES, ...DIFFERENT_RANGES })
  })

  it('the table in the reference: as served', () => {
    const rows = served.map(({ apiKey }) => {
      const { name, minVersion, maxVersion } = KAFKA_APIS.get(apiKey)!
      return [
        String(apiKey),
        name,
        minVersion === maxVersion ? `${minVersion}` : `${minVersion} to ${maxVersion}`,
      ]
    })
    const body = table(['Key', 'API', 'Versions'], rows)
    expectGenerated({ path: 'docs/reference/protocol.md', name: 'kafka-apis', body })
  })
})
