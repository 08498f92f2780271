// The codec beside the hand-written one of kafkajs 2.2.4, which has no types for these files. test/clients/codec compares it
// with three more.
import { createRequire } from 'node:module'
import kafkajs from 'kafkajs'
import { describe, expect, it } from 'vitest'
import {
  decodeAssignment,
  encodeAssignment,
  encodeSubscription,
} from '../../../../src/formats/kafka-wire/apis/consumer-protocol.ts'
import { encodeRequest, encodeResponse } from '../../../../src/formats/kafka-wire/codec/frame.ts'
import { ALL_VERSIONS, type ApiVersion, leavesOf, type Message, samplesOf, translated } from './samples.ts'

interface Protocol {
  readonly request: unknown
  readonly response: { decode(body: Buffer): Promise<Message> }
}
interface Versions {
  readonly versions?: readonly string[]
  protocol(options: { version: number }): (request: unknown) => Protocol
}

const require = createRequire(import.meta.url)
const { requests } = require('kafkajs/src/protocol/requests') as {
  requests: Record<string, Versions>
}
const frameOf = require('kafkajs/src/protocol/request') as (call: Message) => Promise<{ buffer: Buffer }>

/** The names that kafkajs has for a field, in one API or another. */
const ALIASES: Readonly<Record<string, readonly string[]>> = {
  assignment: ['memberAssignment'],
  assignments: ['groupAssignment', 'replicaAssignment'],
  brokerIds: ['replicas'],
  committed: ['transactionResult'],
  committedMetadata: ['metadata'],
  committedOffset: ['offset'],
  configs: ['configEntries'],
  configurationKeys: ['configNames'],
  forgottenTopicsData: ['forgottenTopics'],
  generationId: ['groupGenerationId'],
  generationIdOrMemberEpoch: ['groupGenerationId'],
  groups: ['groupIds'],
  key: ['groupId'],
  keyType: ['coordinatorType'],
  maxWaitMs: ['maxWaitTime'],
  name: ['topic'],
  partitionIndex: ['partition'],
  partitionIndexes: ['partitions'],
  partitionMaxBytes: ['maxBytes'],
  partitions: ['partitionAssignment'],
  patternTypeFilter: ['resourcePatternType'],
  protocols: ['groupProtocols'],
  resourceName: ['name'],
  resourceType: ['type'],
  topicNames: ['topics'],
  topics: ['topicPartitions'],
  v3AndBelowProducerEpoch: ['producerEpoch'],
  v3AndBelowProducerId: ['producerId'],
  v3AndBelowTopics: ['topics'],
  v3AndBelowTransactionalId: ['transactionalId'],
}

const all = (list: unknown): Message[] => list as Message[]

/** The arguments of kafkajs where their shape is not that of the wire. */
const ARGUMENTS: Readonly<Record<string, (request: Message) => unknown>> = {
  Metadata: (request) => ({ ...request, topics: all(request['topics']).map(({ name }) => name) }),
  DeleteGroups: ({ groupsNames }) => groupsNames,
  LeaveGroup: (request) => ({ ...request, ...all(request['members'] ?? [])[0] }),
  Produce: (request) => ({
    ...request,
    topicData: all(request['topicData']).map(({ topic }) => ({ topic, partitions: [] })),
  }),
  OffsetFetch: ({ groupId, topics }) => ({
    groupId,
    topics: all(topics).map(({ topic, partitions }) => ({
      topic,
      partitions: all(partitions).map((partition) => ({ partition })),
    })),
  }),
  CreatePartitions: (request) => ({
    ...request,
    topicPartitions: all(request['topics']).map((topic) => ({
      ...topic,
      assignments: all(topic['assignments']).map(({ brokerIds }) => brokerIds),
    })),
  }),
}

const versionsOf = ({ api }: ApiVersion): Versions | undefined =>
  requests[api.name === 'FindCoordinator' ? 'GroupCoordinator' : api.name]

// kafkajs leaves the framing of a SASL token to its mechanisms.
const SHARED = ALL_VERSIONS.filter(
  (row) => row.api.name !== 'SaslAuthenticate' && versionsOf(row)?.versions?.includes(String(row.version)),
)

/** A request that kafkajs can express: it leaves for one member, and builds batches itself (test/formats/record compares those). */
function requestOf(row: ApiVersion): Message {
  const request = samplesOf(row, 'request', 'plain', 1)[0]!
  all(request['members'] ?? []).splice(1)
  for (const topic of all(request['topicData'] ?? [])) topic['partitionData'] = []
  return request
}

function protocolOf(row: ApiVersion, request: Message): Protocol {
  const named = translated(
    row.api.request,
    request,
    (_, value) => (value instanceof Uint8Array ? Buffer.from(value) : value),
    (name) => [name, name.replace(/(Ms|Filter)$/, ''), ...(ALIASES[name] ?? [])],
  ) as Message
  return versionsOf(row)!.protocol(row)(ARGUMENTS[row.api.name]?.(named) ?? named)
}

describe('beside kafkajs', () => {
  it.each(SHARED)('$title: a request -> the same frame; a response -> it finds every value', async (row) => {
    const request = requestOf(row)
    const protocol = protocolOf(row, request)
    const { buffer } = await frameOf({ correlationId: 7, clientId: 'žena', request: protocol.request })
    expect(Buffer.concat(encodeRequest(row.api, row.version, 7, request, 'žena')).toString('hex')).toBe(
      buffer.toString('hex'),
    )

    // It sorts lists, adds fields of its own and drops some error messages.
    const response = samplesOf(row, 'response', 'plain', 1)[0]!
    const frame = Buffer.concat(encodeResponse(row.api, row.version, 7, response))
    const found = leavesOf(await protocol.response.decode(frame.subarray(8)))
    const kept = translated(row.api.response, response, ({ name }, value) =>
      name === 'errorMessage' ? null : value,
    )
    expect(leavesOf(kept).filter((leaf) => !found.includes(leaf))).toEqual([])
  })

  it('subscription and assignment -> the same bytes', () => {
    const { MemberMetadata, MemberAssignment } = kafkajs.AssignerProtocol
    const userData = Buffer.from('sticky')
    const subscription = { version: 0, topics: ['a', 'b'], userData }
    expect(Buffer.from(encodeSubscription(subscription))).toEqual(MemberMetadata.encode(subscription))
    const assignment = { version: 1, partitions: [{ topic: 'a', partitions: [2, 5] }], userData }
    const theirs = MemberAssignment.encode({ version: 1, assignment: { a: [2, 5] }, userData })
    expect(Buffer.from(encodeAssignment(assignment))).toEqual(theirs)
    expect(decodeAssignment(theirs)).toEqual(assignment)
  })
})
