// Client connection limits; part of the table in node-settings.ts.

/** Kafka's default for the connection limits, meaning unlimited. */
const NO_LIMIT = 2 ** 31 - 1

const CONNECTION_LIMIT_BASE = {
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
    ...CONNECTION_LIMIT_BASE,
    usedAs: 'connections.perAddressMax',
    doc: 'Connections of clients from one address, on both ports together; no limit by default. Other nodes never count.',
  },
  'max.connections.per.user': {
    ...CONNECTION_LIMIT_BASE,
    usedAs: 'connections.perUserMax',
    doc: 'Connections of one user that has logged in; no limit by default.',
  },
  'max.connection.creation.rate': {
    ...CONNECTION_LIMIT_BASE,
    usedAs: 'connections.perSecondMax',
    doc: 'New connections of clients in a second; no limit by default.',
  },
} as const
