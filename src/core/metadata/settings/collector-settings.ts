// When objects that nothing refers to are deleted from the store; part of the table in node-settings.ts.
const DURATION = {
  type: 'integer',
  unit: 'ms',
  max: 7 * 24 * 3_600_000,
  isLive: true,
  clusterWide: false,
} as const

export const COLLECTOR_SETTINGS = {
  'remote.storage.cleanup.interval.ms': {
    ...DURATION,
    fallback: 3_600_000,
    min: 100,
    usedAs: 'remote.cleanupIntervalMs',
    doc: 'The pause between two searches for objects that no partition and no backup needs. While no topic or backup changes, the pause is 24 times as long.',
  },
  'remote.storage.delete.delay.ms': {
    ...DURATION,
    fallback: 300_000,
    min: 0,
    usedAs: 'remote.deleteDelayMs',
    doc: 'How long an object stays after it was found to be unneeded, so that reads in progress can finish.',
  },
  'remote.storage.claim.wait.ms': {
    ...DURATION,
    fallback: 120_000,
    min: 0,
    usedAs: 'remote.claimWaitMs',
    doc: 'How long no object and no uploaded segment is deleted after a takeover, or after all brokers were rebooted or moved at once. Another cluster with the same id needs up to a minute to notice.',
  },
} as const
