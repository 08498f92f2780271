// Schemas that validate ids received from the network or read from disk.
import { integer, text } from '../base/schema.ts'
import type {
  BrokerEpoch,
  ClusterId,
  DirectoryId,
  IncarnationId,
  LeaderEpoch,
  MetadataOffset,
  NodeId,
  Offset,
  PartitionEpoch,
  PartitionIndex,
  TopicId,
} from './ids.ts'

/** Ids and epochs are signed 32-bit integers on the wire and on disk. */
export const INT32_MAX = 2 ** 31 - 1
const ID_128_BIT_FORMAT = {
  regex: /^[A-Za-z0-9_-]{22}$/,
  meaning: '22 characters of base64url (128 bits)',
} as const

export const offsetSchema = integer<Offset>(0, Number.MAX_SAFE_INTEGER)
export const leaderEpochSchema = integer<LeaderEpoch>(0, INT32_MAX)
/** -1 means unknown or none yet. */
export const leaderEpochOrNoneSchema = integer<LeaderEpoch>(-1, INT32_MAX)
export const partitionEpochSchema = integer<PartitionEpoch>(0, INT32_MAX)
export const brokerEpochSchema = integer<BrokerEpoch>(0, Number.MAX_SAFE_INTEGER)
export const nodeIdSchema = integer<NodeId>(0, INT32_MAX)
export const partitionIndexSchema = integer<PartitionIndex>(0, INT32_MAX)
export const metadataOffsetSchema = integer<MetadataOffset>(0, Number.MAX_SAFE_INTEGER)
export const topicIdSchema = text<TopicId>(22, ID_128_BIT_FORMAT)
export const clusterIdSchema = text<ClusterId>(22, ID_128_BIT_FORMAT)
export const directoryIdSchema = text<DirectoryId>(22, ID_128_BIT_FORMAT)
export const incarnationIdSchema = text<IncarnationId>(22, ID_128_BIT_FORMAT)

/** The id of a forced recovery: the generation, which counts the recoveries of the cluster, and then a random part with a checksum. */
export const RECOVERY_ID_FORMAT = {
  regex: /^[1-9]\d{0,5}-[0-9a-f]{16}$/,
  meaning: 'a number, a hyphen and 16 hexadecimal digits',
} as const

export const recoveryIdSchema = /* @__PURE__ */ text(23, RECOVERY_ID_FORMAT)
