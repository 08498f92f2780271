// How a standby prepares for a forced recovery, and what brokers do after one; part of the table in node-settings.ts.
export const RECOVERY_SETTINGS = {
  'recovery.cleanup.hold.ms': {
    type: 'integer',
    unit: 'ms',
    fallback: 3_600_000,
    min: 0,
    max: 30 * 24 * 3_600_000,
    isLive: true,
    clusterWide: false,
    usedAs: 'broker.recoveryCleanupHoldMs',
    doc: 'How long retention and compaction wait after `vltava cluster recover`, because the recovered topic configs may be outdated.',
  },
  'standby.point.interval.ms': {
    type: 'integer',
    unit: 'ms',
    fallback: 5_000,
    min: 100,
    max: 30_000,
    isLive: true,
    clusterWide: false,
    usedAs: 'broker.standbyPointIntervalMs',
    doc: 'How often a standby takes a new consistent point. A disaster loses what was written since the last one.',
  },
} as const
