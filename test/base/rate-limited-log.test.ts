import { expect, it } from 'vitest'
import { RateLimitedLog } from '../../src/base/log.ts'
import { ManualClock } from '../../src/testing/process/manual-clock.ts'
import { RecordingLog } from '../../src/testing/process/recording-log.ts'

it('SEC-53: a flood of warnings -> one of each kind in ten seconds', () => {
  const [clock, log] = [new ManualClock(), new RecordingLog()]
  const warnings = new RateLimitedLog({ clock, log })
  for (let second = 0; second < 15; second++) {
    for (const kind of second < 3 ? ['TLS'] : ['TLS', 'HTTP']) warnings.warn('refused', { second }, kind)
    clock.advance(1_000)
  }
  expect(log.events.map(({ fields }) => fields['second'])).toEqual([0, 3, 10, 13])
})

it('a burst of warnings -> as many as allowed, and as many again ten seconds later', () => {
  const [clock, log] = [new ManualClock(), new RecordingLog()]
  const warnings = new RateLimitedLog({ clock, log }, 2)
  const burst = (): boolean[] => [1, 2, 3].map(() => warnings.warn('refused', {}))
  expect(burst()).toEqual([true, true, false])
  clock.advance(10_000)
  expect(burst()).toEqual([true, true, false])
})
