// compression.type, LogAppendTime, idempotence and compaction together, on three nodes in virtual time.
import { describe, it } from 'vitest'
import { checkConversion } from './converted-batches.ts'

describe('a compacted topic that converts and stamps its batches', () => {
  it.each([['gzip', 'lz4']] as const)(
    '%s from %s, and a failover -> readers find the times of the receipts',
    checkConversion,
  )
})
