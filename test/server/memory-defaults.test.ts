import { expect, it } from 'vitest'
import { readConfig } from '../../src/server/config.ts'
import { withMemoryDefaults } from '../../src/server/role-settings.ts'

const MIB = 2 ** 20
const SETTINGS = [
  'log.tail.cache.bytes',
  'log.producer.state.bytes',
  'queued.max.response.bytes',
  'log.cleaner.dedupe.buffer.size',
  'metadata.log.max.record.bytes.between.snapshots',
  'replica.fetch.response.max.bytes',
] as const
const FIXED_MIB = [64, 128, 256, 128, 20, 10]
const SET_TO_DEFAULTS = Object.fromEntries(SETTINGS.map((name, i) => [name, FIXED_MIB[i]! * MIB]))

it.each([
  ['a tiny limit -> the smallest values that work', 16, {}, [2, 1, 1, 1, 1, 1]],
  ['a limit of 256 MiB -> their budgets', 256, {}, [32, 8, 16, 8, 2, 2]],
  ['a limit of 512 MiB -> the whole tail cache', 512, {}, [64, 16, 32, 16, 4, 4]],
  ['a limit of 4 GiB -> the fixed defaults', 4_096, {}, FIXED_MIB],
  ['no limit -> the fixed defaults', Number.POSITIVE_INFINITY, {}, FIXED_MIB],
  ['values set by the operator -> stay, also if they equal the defaults', 256, SET_TO_DEFAULTS, FIXED_MIB],
])('defaults that follow the memory: %s', (_name, limitMib, flags, expectedMib) => {
  const { integers } = withMemoryDefaults(readConfig({ flags, environment: {}, file: null }), limitMib * MIB)
  expect(SETTINGS.map((name) => integers[name] / MIB)).toEqual(expectedMib)
})
