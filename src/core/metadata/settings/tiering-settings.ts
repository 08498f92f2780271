// How a broker uploads records; part of the table in node-settings.ts.

const MIB = 1024 ** 2
// These settings can change without a restart (`isLive`), and may differ between nodes. `fallback` is a setting's default.
const DYNAMIC = { type: 'integer', isLive: true, clusterWide: false } as const

export const TIERING_SETTINGS = {
  'remote.log.object.bytes': {
    ...DYNAMIC,
    unit: 'bytes',
    fallback: 64 * MIB,
    min: 1024,
    max: 1024 * MIB,
    usedAs: 'remote.objectBytes',
    doc: "The size of a full object. A tiered partition uploads once this many bytes are waiting, or the topic's segment.bytes if that is less.",
  },
  'remote.log.upload.interval.ms': {
    ...DYNAMIC,
    unit: 'ms',
    fallback: 600_000,
    min: 0,
    max: 7 * 86_400_000,
    usedAs: 'remote.uploadIntervalMs',
    doc: "A tiered partition uploads a smaller object once a record has waited this long, or for the topic's segment.ms if that is less.",
  },
  'remote.log.manager.task.interval.ms': {
    ...DYNAMIC,
    unit: 'ms',
    fallback: 5_000,
    min: 10,
    max: 3_600_000,
    usedAs: 'remote.taskIntervalMs',
    doc: 'How often a broker looks for records to upload, and for uploaded segments to delete from its disk.',
  },
  'remote.log.manager.copier.thread.pool.size': {
    ...DYNAMIC,
    unit: 'count',
    fallback: 8,
    min: 1,
    max: 64,
    usedAs: 'remote.uploadConcurrency',
    doc: "How many tiered partitions a broker uploads at once. The name is Kafka's; no threads are started.",
  },
  'remote.log.manager.copy.max.bytes.per.second': {
    ...DYNAMIC,
    unit: 'bytes',
    fallback: Number.MAX_SAFE_INTEGER,
    min: 1024,
    max: Number.MAX_SAFE_INTEGER,
    usedAs: 'remote.copyMaxBytesPerSecond',
    doc: 'The average rate at which a broker may upload, for tiered topics and backups together. Keep it above the rate at which the broker receives records for tiered topics, or its disk fills up.',
  },
} as const
