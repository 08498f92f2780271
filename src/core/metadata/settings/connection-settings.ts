// Client connection limits; part of the table in node-settings.ts. In a row, `isLive` means that the setting can change without a restart,
// and `clusterWide` that all nodes must have the same value. `usedAs` names the component and the field that get the value, which is null
// in place of `noLimit`.

/** Kafka's default for the connection limits, meaning unlimited. */
const NO_LIMIT = 2 ** 31 - 1

const LIMIT_SETTING_TEMPLATE = {
  type: 'integer',
  unit: 'count',
  fallback: NO_LIMIT,
  min: 1,
  max: NO_LIMIT,
  noLimit: NO_LIMIT,
  isLive: true,
  clusterWide: false,
} as const

export const CONNECTION_SETTINGS = {
  'max.connections.per.ip': {
    ...LIMIT_SETTING_TEMPLATE,
    usedAs: 'connections.perAddressMax',
    doc: 'The most client connections from one IP address, on all listeners together. There is no limit by default. Other nodes do not count.',
  },
  'max.connections.per.user': {
    ...LIMIT_SETTING_TEMPLATE,
    usedAs: 'connections.perUserMax',
    doc: 'The most connections of one authenticated user. There is no limit by default.',
  },
  'max.connection.creation.rate': {
    ...LIMIT_SETTING_TEMPLATE,
    usedAs: 'connections.perSecondMax',
    doc: 'The most new client connections per second. There is no limit by default.',
  },
} as const
