import { describe, expect, it } from 'vitest'
import type { Clock } from '../../src/base/clock.ts'
import { RefusedTopics } from '../../src/controller/admin-handlers.ts'
import { REFUSED_TOPIC_MEMORY_MS, REFUSED_TOPICS_MAX } from '../../src/model/limits.ts'

describe('refused topics', () => {
  it('attempts keep coming -> refused for ever; none for an hour -> forgotten', () => {
    let nowMs = 0
    const refused = new RefusedTopics({ monotonicMs: () => nowMs } as Clock)
    refused.add('users', 'the reason')
    for (let i = 0; i < 3; i++) {
      nowMs += REFUSED_TOPIC_MEMORY_MS - 1
      expect(() => refused.checkAutoCreation('users')).toThrow(/users is not auto-created.*the reason/)
    }
    nowMs += REFUSED_TOPIC_MEMORY_MS
    expect(() => refused.checkAutoCreation('users')).not.toThrow()
  })

  it('too many -> the one that was unused for longest is forgotten', () => {
    const refused = new RefusedTopics({ monotonicMs: () => 0 } as Clock)
    for (let i = 0; i < REFUSED_TOPICS_MAX; i++) refused.add(`t${i}`, '')
    expect(() => refused.checkAutoCreation('t0')).toThrow(/not auto-created/)
    refused.add('last', '')
    expect(() => refused.checkAutoCreation('t1')).not.toThrow()
    for (const kept of ['t0', 't2', 'last'])
      expect(() => refused.checkAutoCreation(kept)).toThrow(/not auto-created/)
  })
})
