import { describe, expect, it } from 'vitest'
import { type OfflinePartition, offlineReason } from '../../src/model/offline-cause.ts'

const NONE = { partition: 4, replicas: [1, 2, 3], isr: [], elr: [], cutOff: [] }

describe('the remedy for an offline partition', () => {
  it.each<[string, Partial<OfflinePartition>, readonly number[], RegExp]>([
    ['complete replicas are down', { elr: [1, 2] }, [3], /^Start brokers 1, 2, where all acknowledged/],
    [
      'one of them was cut off',
      { elr: [1, 2], cutOff: [1] },
      [1, 3],
      /^Start broker 2, where all acknowledged/,
    ],
    ['all were cut off', { elr: [1, 2], cutOff: [1, 2] }, [1], /^Start broker 2: a crash has cut/],
    ['all were cut off, and run', { elr: [1, 2], cutOff: [1, 2] }, [1, 2], /^The eligible replicas run/],
    [
      'none is complete, and one is down',
      {},
      [1, 2],
      /Start broker 3 if you can.*Then "vltava partition elect/,
    ],
    ['none is complete, and all run', {}, [1, 2, 3], /^All replicas run.*elect t --partition 4 --unclean"/],
  ])('%s', (_what, state, alive, expected) => {
    const remedy = offlineReason('t', { ...NONE, ...state }, (brokerId) => alive.includes(brokerId))
    expect(remedy).toMatch(expected)
    expect(remedy).not.toContain('--yes')
  })
})
