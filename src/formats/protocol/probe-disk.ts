// A node whose disk seems stalled or slow sends this request to its peers. Their answers tell it whether the fault is its own (ADR 121).
import { struct } from '../../base/schema.ts'
import { diskTimesSchema } from '../../model/vitals.ts'
import { defineApi } from './api.ts'

export const probeDisk = defineApi({
  key: 310,
  name: 'probe-disk',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'node',
  oneWay: false,
  doc: 'Reports the recent times of the disk at once, and starts a test write, whose time the next response includes.',
  request: struct({}),
  response: diskTimesSchema,
  errors: [],
})
