// Variations of the tests in the quick file.
import { describe, it } from 'vitest'
import { checkCrashingJob } from './shared-process.ts'

describe("workers in the broker's process", () => {
  it.each([{}, { orderByKey: true }, { globalConcurrency: 1 }])(
    'a job ends the process as it starts, with %o -> each crash counts, and only that job becomes a dead letter',
    checkCrashingJob,
  )
})
