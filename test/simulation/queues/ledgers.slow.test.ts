import { describe, expect, it } from 'vitest'
import { failureHeaders } from '../../../src/model/queues/dead-letter-format.ts'
import type { AcknowledgeType } from '../../../src/model/queues/share-state.ts'
import { verdictOf } from '../invariants/fixtures.ts'
import { PartitionModel } from '../modelled/partition-model.ts'
import { type AcknowledgementOutcome, DeliveryLedger } from './delivery-ledger.ts'
import { JobLedger } from './job-ledger.ts'
import { TimerLedger, type TimerVersion } from './timer-ledger.ts'

const JOB = { group: 'mail', topic: 'jobs', partition: 0, offset: 0 }
const POLICY = { attempts: 5, backoffMs: 100, backoffMaxMs: 150, lockMs: 1_000 }
const encoder = new TextEncoder()

/** Each step is `time member action [outcome, or time of the fetch]`. `failover` begins a leader epoch, and `skew` makes a clock wrong. */
function replay(script: string): DeliveryLedger {
  let wereClocksRight = true
  const ledger = new DeliveryLedger({
    policies: [POLICY],
    wereClocksRight: () => wereClocksRight,
    onMark() {},
  })
  const holders = { a: { name: 'a', closes: 0 }, b: { name: 'b', closes: 0 } }
  let leadership = { nodeId: 1, incarnation: 1, leaderEpoch: 0 }
  let deliveryCount = 0
  for (const step of script.split(', ')) {
    const [time, name, action, outcome = 'confirmed'] = step.split(' ')
    const holder = holders[name as 'a' | 'b']
    const now = { trueMs: Number(time), brokerMs: Number(time) }
    if (step === 'failover') leadership = { ...leadership, leaderEpoch: leadership.leaderEpoch + 1 }
    else if (step === 'skew') wereClocksRight = false
    else if (action === 'disconnects') holder.closes++
    else if (action === 'gets-from-deposed') {
      const deposed = { ...leadership, leaderEpoch: leadership.leaderEpoch - 1 }
      const lock = { lockId: 2, lockDurationMs: POLICY.lockMs, deliveryCount: 1 }
      holder.closes++
      ledger.addDelivery(JOB, {
        holder,
        leadership: deposed,
        ...lock,
        requestedMs: Number(outcome),
        sent: now,
      })
    } else if (action === 'gets') {
      const times = { requestedMs: now.trueMs, sent: now }
      const lock = { lockId: 1, lockDurationMs: POLICY.lockMs, deliveryCount: ++deliveryCount }
      ledger.addDelivery(JOB, { holder, leadership, ...lock, ...times })
    } else {
      const acknowledgement = {
        holder,
        leadership,
        lockId: 1,
        type: action as AcknowledgeType,
        received: now,
      }
      ledger.addAcknowledgement(JOB, acknowledgement)(outcome as AcknowledgementOutcome, now.trueMs)
    }
  }
  return ledger
}

describe('the ledger of deliveries', () => {
  it.each([
    ['0 a gets, 5 a accept, 6 b gets', 'AFTER-ACCEPT'],
    ['0 a gets, 5 a accept, failover, 9000 b gets', 'AFTER-ACCEPT'],
    ['0 a gets, 5 a accept unknown, failover, 6 b gets', 'clean'],
    ['0 a gets, failover, 1 b gets, 5 b accept, 6 a gets-from-deposed 4', 'clean'],
    ['0 a gets, failover, 1 b gets, 5 b accept, 2000 a gets-from-deposed 6', 'AFTER-ACCEPT'],
    ['0 a gets, 990 b gets', 'ONE-HOLDER'],
    ['0 a gets, 1000 b gets', 'clean'],
    ['0 a gets, 500 a renew, 1400 b gets', 'ONE-HOLDER'],
    ['0 a gets, 500 a renew refused, 1400 b gets', 'clean'],
    ['0 a gets, 1 a disconnects, 2 b gets', 'clean'],
    ['0 a gets, 1 b disconnects, 2 b gets', 'ONE-HOLDER'],
    ['0 a gets, 1 a return, 2 b gets', 'clean'],
    ['0 a gets, 1000 b gets, 1001 a release refused, 1002 a gets', 'ONE-HOLDER'],
    ['0 a gets, failover, 1 b gets', 'clean'],
    ['0 a gets, 10 a release, 100 b gets', 'EARLY'],
    ['0 a gets, 10 a release, 110 b gets, 120 b release, 260 a gets', 'EARLY'],
    ['0 a gets, 10 a release, 110 b gets, 120 b release, 270 a gets', 'clean'],
    ['0 a gets, 10 a release, failover, 100 b gets', 'EARLY'],
    ['0 a gets, 10 a release unknown, failover, 100 b gets', 'clean'],
    ['0 a gets, 10 a release, skew, 100 b gets', 'EARLY'],
    ['0 a gets, 10 a release, skew, failover, 100 b gets', 'clean'],
  ])('%s -> %s', (script, verdict) => {
    expect(verdictOf(() => replay(script))).toBe(verdict)
  })

  it.each([
    ['0 a gets, 1 a accept', true],
    ['0 a gets, 1 a accept unknown', true],
    ['0 a gets, 1 a accept unknown, failover, 2 b gets', false],
    ['0 a gets, 1 a accept refused', false],
    ['0 a gets, 1 a reject', false],
  ])('%s -> may be accepted: %s', (script, expected) => {
    expect(replay(script).mayBeAccepted(JOB)).toBe(expected)
  })
})

describe('the reasons for a dead letter', () => {
  it.each([
    ['0 a gets, 1 a reject', 0, true],
    ['0 a gets, 1 a reject refused', 0, false],
    ['0 a gets, 1000 a gets, 2000 a gets, 3000 a gets', 0, false],
    ['0 a gets, 1000 a gets, 2000 a gets, 3000 a gets', 1, true],
    ['0 a gets, 1000 a gets, 2000 a gets, 3000 a gets, 4000 a gets', 0, true],
  ])('%s, and %i fetches lost their connection -> may have failed: %s', (script, unanswered, expected) => {
    const ledger = replay(script)
    for (let i = 0; i < unanswered; i++) ledger.addUnansweredFetch(JOB.group)
    expect(ledger.mayHaveFailed(JOB)).toBe(expected)
  })
})

describe('the ledger of timers', () => {
  function ledgerOf(state: TimerVersion['state'], withdrawnMs: number | null, clockErrorMs = 0): TimerLedger {
    const ledger = new TimerLedger({ clockErrorMs: () => clockErrorMs, onMark() {} })
    const version = { timerId: 't', recordId: 'j0', dueMs: 1_000, isDelay: false, state, withdrawn: null }
    ledger.add(version)
    if (withdrawnMs !== null) ledger.addWithdrawal(version, withdrawnMs)
    return ledger
  }

  it.each([
    ['acknowledged', null, [1]],
    ['acknowledged', 900, [0]],
    ['acknowledged', 1_000, [0, 1]],
    ['unknown', null, [0, 1]],
    ['aborted', null, [0]],
  ] as const)(
    '%s, due at 1000, withdrawn at %s -> may be published %j times',
    (state, withdrawnMs, counts) => {
      const ledger = ledgerOf(state, withdrawnMs)
      const isClean = (count: number) =>
        verdictOf(() => ledger.checkAtRest(new Map([['j0', count]]))) === 'clean'
      expect([0, 1, 2].filter(isClean)).toEqual(counts)
    },
  )

  it.each([
    [1_000, 0, 'clean'],
    [990, 0, 'EARLY'],
    [990, 10, 'clean'],
  ])('due at 1000, published at %i with clocks ahead by %i -> %s', (nowMs, clockErrorMs, verdict) => {
    expect(verdictOf(() => ledgerOf('acknowledged', null, clockErrorMs).checkPublished('j0', nowMs))).toBe(
      verdict,
    )
  })
})

describe('the ledger of jobs', () => {
  function setUp(outcome: 'committed' | 'aborted' | 'open') {
    const model = new PartitionModel({ topic: JOB.topic, partition: 0, isCompacted: false })
    const ledger = new JobLedger({
      models: () => [model],
      deliveries: { mayBeAccepted: () => false, mayHaveFailed: ({ group }) => group !== 'idle' },
      onMark() {},
    })
    model.addRecord({ ...ledger.newContent('k', 0), isTombstone: false }, { producerId: 1, producerEpoch: 0 })
    if (outcome !== 'open') model.addMarker(1, outcome === 'committed')
    return { model, ledger }
  }

  function letterOf(group: string, value: string | null) {
    const failure = { group, attempts: 1, error: 'declined', cause: null }
    const headers = [
      { key: 'id', value: 'j0' },
      ...failureHeaders({ ...JOB, timestampMs: 0, headers: [] }, failure),
    ]
    return {
      offset: 0,
      timestampMs: 0,
      key: encoder.encode('k'),
      value: value === null ? null : encoder.encode(value),
      headers: headers.map((header) => ({ key: header.key, value: encoder.encode(header.value) })),
    }
  }

  it.each([
    ['committed', 'clean'],
    ['aborted', 'ABORTED-READ'],
    ['open', 'ABORTED-READ'],
  ] as const)('a delivered record is %s -> %s', (outcome, verdict) => {
    expect(verdictOf(() => setUp(outcome).ledger.checkDelivered(JOB))).toBe(verdict)
  })

  it.each([
    ['no letter', null, 0, 'LOST-JOB'],
    ['no letter', null, 1, 'clean'],
    ['a whole letter', letterOf('mail', 'j0'), 0, 'clean'],
    ["another group's letter", letterOf('audit', 'j0'), 0, 'LOST-JOB'],
    ['a letter without the value', letterOf('mail', null), 0, 'LOST-JOB'],
    ['a letter without the value', letterOf('mail', null), 1, 'clean'],
    ['a letter of a group that had attempts left', letterOf('idle', 'j0'), 1, 'LOST-JOB'],
    ['a letter with another value', letterOf('mail', 'j1'), 1, 'LOST-JOB'],
  ])('a record with %s (case %#)', (_, letter, logStartOffset, verdict) => {
    const { model, ledger } = setUp('committed')
    model.logStartOffset = logStartOffset
    const check = () => {
      if (letter !== null) ledger.addDeadLetter(letter)
      ledger.checkAtRest(['mail'])
    }
    expect(verdictOf(check)).toBe(verdict)
  })

  it('an accept without a successful handler, an acknowledged write that is aborted -> LOST-JOB', () => {
    const { ledger } = setUp('aborted')
    expect(verdictOf(() => ledger.checkAccept(JOB))).toBe('LOST-JOB')
    ledger.addAcknowledged('j0')
    expect(verdictOf(() => ledger.checkAtRest(['mail']))).toBe('LOST-JOB')
  })
})
