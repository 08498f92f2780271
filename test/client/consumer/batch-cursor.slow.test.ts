import { describe } from 'vitest'
import { describeShapes } from './batch-shapes.ts'

describe('BatchCursor', () => {
  for (const compression of ['gzip', 'snappy', 'lz4'] as const) describeShapes(compression)
})
