// The fault names shared by the simulation, `simulate` and `vltava chaos run`. Seeds pick faults by index, so keep the order.

/** The faults that users of `vltava/testing` can enable. docs/reference/testing.md describes them. */
export const PUBLIC_FAULTS = [
  'kill',
  'kill-all',
  'power-loss',
  'power-loss-all',
  'restart',
  'restart-all',
  'pause',
  'pause-kill',
  'partition',
  'cut',
  'break',
  'slow-link',
  'slow-disk',
  'short-writes',
  'failed-sync',
  'full-disk',
  'clock',
] as const

/** Only the project's own tests inject the additional faults. To a client they look like a kill or a network partition. */
export const FAULT_NAMES = [
  ...PUBLIC_FAULTS,
  ...(['wipe', 'bit-flip', 'dead-flip', 'stop-power-loss', 'foreign-files', 'blackout'] as const),
] as const

export type FaultName = (typeof FAULT_NAMES)[number]

/** Short names for two of the faults. `vltava chaos run` prints these, and accepts both spellings. */
export const FAULT_ALIASES = { break: 'reset', 'slow-link': 'slow' } as const

export type FaultAlias = (typeof FAULT_ALIASES)[keyof typeof FAULT_ALIASES]
