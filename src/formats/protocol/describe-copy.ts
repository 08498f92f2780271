// A forced recovery rebuilds a cluster that has lost its quorum from one node's copy of the data (ADR 68). Before it changes anything, the
// recovery sends this request to the other nodes that still run, to learn what their copies contain.
import { struct } from '../../base/schema.ts'
import { copySchema } from '../../model/recovery.ts'
import { defineApi } from './api.ts'

export const describeCopy = defineApi({
  key: 262,
  name: 'describe-copy',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'node',
  oneWay: false,
  doc: 'Reports what a forced recovery on this node would keep. It needs no active controller.',
  request: struct({}),
  response: copySchema,
  errors: [],
})
