// The requests with which a broker makes sure that the whole cluster uses one object store. Equal URLs do not prove that. So the broker
// writes a test object, and asks the other brokers with `probe-object-store` whether they see it. With `bind-object-store`, it has the
// active controller record the id of a marker object, by which brokers recognize the store later.
import { nullable, struct, text } from '../../../base/schema.ts'
import { metadataOffsetSchema } from '../../../model/id-schemas.ts'
import { defineApi } from '../api.ts'

export const PROBE_PROBLEM_MAX_CHARACTERS = 2_000

export const probeObjectStore = defineApi({
  key: 175,
  name: 'probe-object-store',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
  doc: "Asks a broker whether its object store has an object that the caller has just written to the caller's store.",
  request: struct({
    /** The key of the object, which has a random part. */
    key: text(300),
  }),
  response: struct({
    /** Why the broker cannot see the object; null if it can. */
    problem: nullable(text(PROBE_PROBLEM_MAX_CHARACTERS)),
  }),
  errors: [],
})

export const bindObjectStore = defineApi({
  key: 176,
  name: 'bind-object-store',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'Records which object store belongs to the cluster. Changes nothing if another broker was first, or if the previous store is in use.',
  request: struct({
    /** The id of a marker object that the caller has written. */
    storeId: text(100),
    /** The id that this one replaces; null for the first store. */
    previousStoreId: nullable(text(100)),
  }),
  response: struct({
    /** The id in effect after this request. */
    storeId: nullable(text(100)),
    /** The metadata offset from which that id is in effect. */
    metadataOffset: metadataOffsetSchema,
  }),
  errors: ['NOT_CONTROLLER', 'REQUEST_TIMED_OUT', 'SERVER_BUSY', 'UNSUPPORTED_VERSION'],
})

export const OBJECT_STORE_APIS = [probeObjectStore, bindObjectStore] as const
