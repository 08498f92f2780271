// Vitest runs this file again for each test file, but its imports only once in each worker.
import { afterAll, vi } from 'vitest'
import './byte-equality.ts'

// Vitest keeps every spy until its worker ends, with the arguments and results of all its calls.
afterAll(() => {
  vi.clearAllMocks()
})
