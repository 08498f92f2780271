// Runs before each test file that test-runner.ts starts.
import { inject } from 'vitest'
import { activateMutant } from './active-mutant.ts'

declare module 'vitest' {
  interface ProvidedContext {
    mutantId: string
  }
}

activateMutant(inject('mutantId'))
