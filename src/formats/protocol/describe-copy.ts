import { struct } from '../../base/schema.ts'
import { copySchema } from '../../model/standby/copy.ts'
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
