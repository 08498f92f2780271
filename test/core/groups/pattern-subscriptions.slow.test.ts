// The quick file runs only the first cases.
import { it } from 'vitest'
import { checkRandomSteps } from './pattern-fixtures.ts'

it('any order of heartbeats, topics, permissions and coordinators -> after each heartbeat all members have the same topics', () =>
  checkRandomSteps(150))
