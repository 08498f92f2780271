// The requests with which a node copes with a broken link or a slow disk.
//
// A node that cannot reach another one directly tunnels through a third. The relay carries an ordinary connection with its own handshake,
// so the two ends authenticate each other as on a direct connection.
//
// A node whose disk seems stalled or slow sends `probe-disk` to its peers. Their answers tell it whether the fault is its own (ADR 121).
import { integer, struct } from '../../../base/schema.ts'
import { nodeIdSchema } from '../../../model/id-schemas.ts'
import { diskTimesSchema } from '../../../model/vitals.ts'
import { defineApi } from '../api.ts'

const relayIdSchema = integer(0, Number.MAX_SAFE_INTEGER)

export const openRelay = defineApi({
  key: 61,
  name: 'open-relay',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'node',
  doc: 'Opens a tunnel to a node that this node is connected to. It closes with the connection of the caller.',
  request: struct({
    /** Chosen by the caller; unique on its connection. */
    relayId: relayIdSchema,
    /** The node to reach. The caller cannot supply an address. */
    nodeId: nodeIdSchema,
  }),
  response: struct({}),
  errors: ['CONNECTION_FAILED', 'INVALID_REQUEST', 'SERVER_BUSY', 'UNSUPPORTED_VERSION'],
})

export const relayMessage = defineApi({
  key: 62,
  name: 'relay-message',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'node',
  oneWay: true,
  doc: 'Carries one message of a relay, in either direction. It is dropped if the relay has ended.',
  request: struct({
    /** The id that the caller chose when it opened the relay. */
    relayId: relayIdSchema,
  }),
  response: struct({}),
  payload: { request: 'The whole message, with its header' },
  errors: [],
})

export const closeRelay = defineApi({
  key: 63,
  name: 'close-relay',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'node',
  oneWay: true,
  doc: 'Ends a relay, from either side.',
  request: struct({
    /** The id that the caller chose when it opened the relay. */
    relayId: relayIdSchema,
  }),
  response: struct({}),
  errors: [],
})

export const probeDisk = defineApi({
  key: 310,
  name: 'probe-disk',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'node',
  doc: 'Reports the recent times of the disk at once, and starts a test write, whose time the next response includes.',
  request: struct({}),
  response: diskTimesSchema,
  errors: [],
})
