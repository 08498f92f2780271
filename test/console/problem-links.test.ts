// The pages that the cards of the overview link to.
import { describe, expect, it } from 'vitest'
import { type LinkViewer, problemLinks } from '../../console/overview/problem-links.ts'
import type { ClusterProblem } from '../../src/client/browser.ts'
import { PROBLEMS, type ProblemCode } from '../../src/model/problems.ts'

type About = Pick<ClusterProblem, 'brokerId' | 'subject'>

const ADMIN: LinkViewer = { allowed: ['describe', 'alter'], readableLetterTopics: ['dlq.t.g'] }

function pages(code: string, about: About, viewer = ADMIN): string {
  return problemLinks({ code: code as ProblemCode, ...about }, viewer, [1, 2])
    .map(({ path, query }) => path.join('/') + (query ? `?${new URLSearchParams(query).toString()}` : ''))
    .join(' ')
}

/** The codes, what the check reports with them, their pages, and their pages without a subject. */
const TABLE: readonly [codes: string, about: About, withSubject: string, withoutSubject: string][] = [
  [
    'unreachable refused not-authorized cleanup-held object-store-not-owned object-store-temporary object-store-refuses-deletes unknown-objects-kept',
    {},
    '',
    '',
  ],
  [
    'no-controller voter-silent voter-missing metadata-conflict voter-list-stale quorum-fragile quorum-in-one-rack upgrade-not-finalized',
    {},
    'brokers/controllers',
    'brokers/controllers',
  ],
  [
    'problems-unchecked broker-down broker-not-ready broker-unreachable broker-cut-off broker-links-down cpu-starved disk-slow disk-stalled standby-down standby-no-point standby-stale disk-full disk-low logs-offline object-store-unavailable',
    { brokerId: 7 },
    'brokers/7',
    'brokers',
  ],
  [
    'disk-fills-soon unused-logs-kept replicas-cut-off memory-low task-failing certificate-expiring tls-files-unusable log-tails-saved uploads-overdue',
    { subject: { nodeId: 2 } },
    'brokers/2',
    'brokers',
  ],
  ['mixed-versions too-few-brokers rack-missing', { subject: { topic: 't' } }, 'brokers', 'brokers'],
  [
    'logs-damaged logs-conflict logs-unreadable leader-cannot-load',
    { subject: { topic: 't', partition: 49, nodeId: 1 } },
    'topics/t/partitions brokers/1',
    'topics',
  ],
  [
    'partitions-offline partitions-below-minimum partitions-under-replicated history-damaged history-lost',
    { subject: { topic: 't', partition: 50 } },
    'topics/t/partitions?page=2',
    'topics',
  ],
  [
    'partitions-unchecked too-few-replicas min-isr-equals-replicas replicas-not-spread uploads-failing history-in-place history-download-stalled',
    { subject: { topic: 't' } },
    'topics/t/partitions',
    'topics',
  ],
  [
    'key-index-refused key-index-stalled key-index-behind erasure-overdue',
    { subject: { topic: 't' } },
    'topics/t',
    'topics',
  ],
  [
    'backup-failed backup-overdue backup-partial backup-damaged restore-running restore-stalled',
    { subject: { topic: 't' } },
    'backups',
    'backups',
  ],
  [
    'groups-stalled groups-falling-behind groups-unchecked offset-beyond-end',
    { subject: { group: 'g' } },
    'groups/g',
    'groups',
  ],
  [
    'groups-blocked',
    { subject: { group: 'g', topic: 't', transactionalId: 'x' } },
    'transactions/x groups/g',
    'transactions',
  ],
  [
    'queue-stalled queue-at-limit queue-losing-records queue-holding-records queue-without-workers queue-paused queue-policy-conflict queue-key-backlog queues-unchecked dead-letters-stuck',
    { subject: { queue: 'q', topic: 't' } },
    'queues/q',
    'queues',
  ],
  ['dead-letters-pending', { subject: { topic: 'dlq.t.g' } }, 'topics/dlq.t.g/dead-letters', 'topics'],
  ['timers-overdue timers-blocked', { subject: { topic: 't' } }, 'topics/t/timers', 'topics'],
]
const ROWS = TABLE.flatMap(([codes, ...rest]) => codes.split(' ').map((code) => [code, ...rest] as const))

describe('the links of a problem', () => {
  it('the table -> has every code once', () => {
    expect(ROWS.map(([code]) => code).sort()).toEqual(Object.keys(PROBLEMS).sort())
  })

  it.each(ROWS)('%s -> the page of its subject, and a list without one', (code, about, ...expected) => {
    expect([pages(code, about), pages(code, {})]).toEqual(expected)
  })

  it.each<[string, string, About, Partial<LinkViewer>, string]>([
    [
      'a queue is beyond the end',
      'offset-beyond-end',
      { subject: { queue: 'q', topic: 't' } },
      {},
      'queues/q',
    ],
    ['a topic waits for no queue', 'queue-holding-records', { subject: { topic: 't' } }, {}, 'topics/t'],
    ['the node is only a controller', 'memory-low', { subject: { nodeId: 9 } }, {}, 'brokers'],
    [
      'the letters are not readable',
      'dead-letters-pending',
      { subject: { topic: 'other' } },
      {},
      'topics/other',
    ],
    ['restores are hidden', 'restore-stalled', {}, { allowed: ['describe'] }, ''],
    ['backups are hidden', 'backup-failed', {}, { allowed: [] }, ''],
    ['controllers are hidden', 'no-controller', {}, { allowed: [] }, ''],
    ['a code of a later release', 'constructor', { subject: { topic: 't' } }, {}, ''],
  ])('%s -> no link to a page that is missing or hidden', (_, code, about, viewer, expected) => {
    expect(pages(code, about, { ...ADMIN, ...viewer })).toBe(expected)
  })

  it('a name with a slash and a bidi control -> one segment of the path, and a label without the control', () => {
    expect(problemLinks({ code: 'queue-paused', subject: { queue: 'a/b\u202e' } }, ADMIN, [])).toEqual([
      { label: 'Open queue a/b\\u202e', path: ['queues', 'a/b\u202e'] },
    ])
  })
})
