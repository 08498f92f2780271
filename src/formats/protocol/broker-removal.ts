// The requests with which an admin client decommissions a broker. It cordons the broker, so that no new replicas are placed there, and
// unregisters it once it is stopped and has no replicas. Any broker forwards both requests to the active controller.
import { boolean, integer, struct } from '../../base/schema.ts'
import { metadataOffsetSchema, nodeIdSchema } from '../../model/id-schemas.ts'
import { defineApi } from './api.ts'

const timeoutMs = integer(0, 300_000)

/** The metadata offset at which the change is committed. */
const changeResponse = struct({ metadataOffset: metadataOffsetSchema })

export const cordonBroker = defineApi({
  key: 84,
  name: 'cordon-broker',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  oneWay: false,
  doc: 'Cordons a broker: it gets no new replicas, and keeps its current ones. Forwarded to the active controller.',
  request: struct({
    brokerId: nodeIdSchema,
    /** false uncordons the broker, so that it may be assigned new replicas again. */
    cordoned: boolean(),
    timeoutMs,
  }),
  response: changeResponse,
  errors: ['BROKER_ID_NOT_REGISTERED', 'SERVER_BUSY', 'NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})

export const unregisterBroker = defineApi({
  key: 64,
  name: 'unregister-broker',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  oneWay: false,
  doc:
    'Removes a stopped broker without replicas from the metadata. If it starts again, it registers as a new broker. If its process ' +
    'still runs, it exits when it reaches the controller. Forwarded to the active controller.',
  request: struct({ brokerId: nodeIdSchema, timeoutMs }),
  response: changeResponse,
  errors: [
    'BROKER_ID_NOT_REGISTERED',
    'INVALID_REQUEST',
    'SERVER_BUSY',
    'NOT_CONTROLLER',
    'REQUEST_TIMED_OUT',
  ],
})
