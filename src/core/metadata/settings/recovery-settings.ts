// What brokers do after a forced recovery; part of the table in node-settings.ts.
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
} as const
