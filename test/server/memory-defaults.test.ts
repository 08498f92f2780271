import { expect, it } from 'vitest'
import { readConfig } from '../../src/server/config.ts'
import { withMemoryDefaults } from '../../src/server/memory-defaults.ts'

const MIB = 2 ** 20
const COMPACTION = 'log.cleaner.dedupe.buffer.size'
const SNAPSHOTS = 'metadata.log.max.record.bytes.between.snapshots'

it.each([
  ['a tiny limit -> the smallest values that work', 16, {}, [1, 1]],
  ['a limit of 256 MiB -> their budgets', 256, {}, [8, 2]],
  ['a limit of 4 GiB -> the fixed defaults', 4_096, {}, [128, 20]],
  ['no limit -> the fixed defaults', Number.POSITIVE_INFINITY, {}, [128, 20]],
  ['a value set by the operator -> stays', 256, { [COMPACTION]: 128 * MIB }, [128, 2]],
])('defaults that follow the memory: %s', (_name, limitMib, flags, expectedMib) => {
  const { integers } = withMemoryDefaults(readConfig({ flags, environment: {}, file: null }), limitMib * MIB)
  expect([integers[COMPACTION] / MIB, integers[SNAPSHOTS] / MIB]).toEqual(expectedMib)
})
