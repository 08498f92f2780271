import { createNodeClock } from '../../../src/io/platform/node/node-clock.ts'
import { HaltableClock } from '../../../src/testing/process/memory-process.ts'
import { clockContract } from '../../contracts/clock-contract.ts'

clockContract('haltable', () => ({
  clock: new HaltableClock(createNodeClock()),
  until: (promise) => promise,
}))
