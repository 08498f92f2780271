import { describe, expect, it } from 'vitest'
import { formatStandbys } from '../../src/cli/standby.ts'
import type { StandbyDescription } from '../../src/client/admin/standby-admin.ts'

const ASK_IT = '  The standby itself knows: run this command with its address as --bootstrap.'
const UNREPORTED = { reportAgeMs: null, pointAgeMs: null } as const

function standby(change: Partial<StandbyDescription> = {}): StandbyDescription {
  return { nodeId: 4, state: 'running', reportAgeMs: 200, pointAgeMs: 3_140, obstacle: null, ...change }
}

describe('vltava standby status', () => {
  it.each<[string, StandbyDescription[], string[]]>([
    ['no standby -> says so', [], ['The cluster has no standby. "vltava standby add <node>" adds one.']],
    ['a point -> its age, rounded up', [standby()], ['A recovery on node 4 would lose the last 3.2 s.']],
    [
      'not started -> no copy',
      [standby({ state: 'not-started', ...UNREPORTED })],
      ['Node 4 has not started yet as a standby of this cluster, so it has no point.'],
    ],
    [
      'no point -> names the obstacle, without control characters',
      [standby({ pointAgeMs: null, obstacle: 'No\ncut.' })],
      [
        'Node 4 has no consistent point yet, so a recovery on it could tear transactions.',
        '  The next point is held up: No\\u000acut.',
      ],
    ],
    [
      'silent -> the loss depends on what it still has',
      [standby({ state: 'silent', reportAgeMs: 42_000, pointAgeMs: 45_000 })],
      [
        'Node 4 has been silent for 42 s. If it still has the point that it last reported, a recovery on it would lose the last 45 s.',
      ],
    ],
    [
      'silent without a point -> speaks of its last report',
      [standby({ state: 'silent', reportAgeMs: 42_000, pointAgeMs: null })],
      ['Node 4 has been silent for 42 s. It had no consistent point then.'],
    ],
    [
      'no report at this controller -> unknown, not "no point"',
      [standby({ state: 'silent', ...UNREPORTED })],
      ['What a recovery on node 4 would lose is unknown: it is down, cut off or still starting.', ASK_IT],
    ],
    [
      'a cut-off standby responds -> its own loss, and nothing about the other one',
      [
        standby({ state: 'silent', reportAgeMs: 0, isStale: true }),
        standby({ nodeId: 5, state: 'silent', ...UNREPORTED, isStale: true }),
      ],
      [
        'A recovery on node 4 would lose the last 3.2 s.',
        'What a recovery on node 5 would lose is unknown here.',
        ASK_IT,
        'Node 4 reaches no active controller. It cannot tell whether the cluster is down or only the link.',
      ],
    ],
  ])('%s', (_name, standbys, lines) => {
    expect(formatStandbys(standbys).split('\n')).toEqual(lines)
  })
})
