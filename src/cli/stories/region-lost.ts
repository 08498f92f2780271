// `vltava demo region-lost` shows a recovery on a standby. A bank writes each transfer as a transaction with a debit and a credit in two
// topics. The standby falls behind on the credits, and then all other nodes crash. The recovery returns to the standby's point, so later
// transfers are lost, but none is half done. `stage` is the demo's in-process cluster.
//
// A standby is a node, usually in another region, that copies the whole cluster and never leads or votes. Its consistent point is the
// latest set of log end offsets, one for each partition, that it has on disk and that splits no transaction.

import { formatCount, plural } from '../../base/display.ts'
import { text } from '../../client/typed/codecs/schema-codecs.ts'
import { toVltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { recoveryLossText } from '../../model/standby/standby-status.ts'
import { BROKERS, CONTROLLER, formatKeyRanges, STANDBY } from './labels.ts'
import type { DemoAssertion, DemoScenario, DemoScenarioCluster, TopicInspector } from './stage.ts'

const POLL_MS = 20

export const regionLostScenario: DemoScenario = {
  name: 'region-lost',
  summary: 'A whole region dies in the middle of a transaction, and a standby takes over.',
  settings: {
    'standby.point.interval.ms': 200,
    'controlled.shutdown.timeout.ms': 100,
    'transaction.state.log.num.partitions': 1,
  },
  hasStandby: true,
  timeline: {
    legend: [
      'Three brokers, a controller and a standby run in this one process, on real sockets and files.',
      'The columns count the debits/credits in the files of each region; (...) is down.',
    ],
    columns: ['cluster', 'standby'],
  },
  run: runScenario,
  manualSteps: {
    purpose: 'add a standby; docs/operations/region-lost.md has the recovery and the way back.',
    commands: ['vltava standby add 4 && vltava standby status && vltava standby remove 4'],
  },
}

interface Ledger {
  readonly transfers: string
  readonly total: number
}

/** The demo's application, whose client never restarts. Transfer number n moves the amount 10 * n. */
class Bank {
  readonly #stage: DemoScenarioCluster
  readonly #debits: TopicInspector
  readonly #credits: TopicInspector

  constructor(stage: DemoScenarioCluster, debits: TopicInspector, credits: TopicInspector) {
    this.#stage = stage
    this.#debits = debits
    this.#credits = credits
  }

  /** @param between runs after the debit, and before the credit */
  transfer(number: number, between?: () => Promise<void>): Promise<void> {
    const record = { key: String(number), value: String(10 * number) }
    return this.#stage.client.transaction(async (tx) => {
      await tx.send({ topic: this.#debits.name, ...record })
      await between?.()
      await tx.send({ topic: this.#credits.name, ...record })
    })
  }

  async transferAll(first: number, last: number): Promise<void> {
    for (let number = first; number <= last; number++) await this.transfer(number)
  }

  /** The numbers of debits and credits in a node's files, committed or not. */
  stored(id: NodeId): readonly number[] {
    // Transaction markers have binary keys.
    const count = (topic: TopicInspector): number =>
      topic.storedRecordKeys(id, 0).filter((key) => /^\d+$/.test(key)).length
    return [count(this.#debits), count(this.#credits)]
  }

  /** The committed debits and credits, as a consumer sees them. */
  async ledgers(): Promise<readonly [Ledger, Ledger]> {
    return [await this.#ledger(this.#debits), await this.#ledger(this.#credits)]
  }

  narrate(sentence: string): void {
    const cell = (id: NodeId): string =>
      this.#stage.isDown(id) ? `(${this.stored(id).join('/')})` : this.stored(id).join('/')
    this.#stage.narrate(sentence, [cell(1), cell(STANDBY)])
  }

  async #ledger({ name }: TopicInspector): Promise<Ledger> {
    const keys: string[] = []
    let total = 0
    const topic = this.#stage.client.topic(name, { key: text(), value: text() })
    try {
      for await (const { key, value } of topic.records({ follow: false })) {
        keys.push(key!)
        total += Number(value)
      }
    } catch (error) {
      // A transaction that a recovery has left open breaks the story's claim, so the verdict must report it.
      if (toVltavaError(error).code !== 'TRANSACTION_STILL_OPEN') throw error
      return { transfers: `${name} blocked by a transaction`, total: Number.NaN }
    }
    return { transfers: formatKeyRanges(keys), total }
  }
}

async function runScenario(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
  const { admin } = stage.client
  const bank = new Bank(stage, await stage.createTopic('debits'), await stage.createTopic('credits'))
  await admin.electLeaders({ topic: 'credits', election: { kind: 'replica', replica: 2 } })
  await admin.standbys.add({ nodeId: STANDBY })
  await stage.restart(STANDBY)
  await bank.transferAll(1, 20)
  await untilNewPoint(stage)
  bank.narrate('Each transfer is a transaction across two topics: debits and credits.')

  stage.cluster.partition([STANDBY], [2])
  await bank.transferAll(21, 25)
  await stage.waitUntil('the standby has debit 25', () => bank.stored(STANDBY)[0] === 25)
  const [status] = await admin.standbys.list()
  bank.narrate(
    `The standby loses its link to the leader of the credits. No write waits. ${recoveryLossText(status!)}`,
  )

  const outcome = await bank
    .transfer(26, () => failOver(stage, bank))
    .then(
      () => 'committed',
      (error: unknown) => toVltavaError(error).code,
    )
  const recovered = await bank.ledgers()
  bank.narrate(`It starts, and transfer 26 ends with ${outcome}. ${totalsText(recovered)}`)
  const totalsAddUp: DemoAssertion = {
    claim: 'The totals add up: each transfer is whole or absent.',
    actual: recovered[1],
    expected: recovered[0],
  }
  // If a transfer is half done, the demo has failed, and further transfers would show nothing.
  if (recovered[0].total !== recovered[1].total) return [totalsAddUp]

  await bank.transferAll(27, 30)
  const final = await bank.ledgers()
  bank.narrate(`The same client goes on. ${totalsText(final)}`)
  return [
    totalsAddUp,
    {
      claim: 'Transfers 1 to 20, from before the point, are kept. 21 to 25 were acknowledged, and are lost.',
      actual: recovered[0].transfers,
      expected: '1-20',
    },
    {
      claim: 'The client was told that transfer 26 failed, and went on without a restart.',
      actual: [outcome === 'committed', ...final.map(({ transfers }) => transfers)],
      expected: [false, '1-20,27-30', '1-20,27-30'],
    },
  ]
}

async function failOver(stage: DemoScenarioCluster, bank: Bank): Promise<void> {
  await stage.waitUntil('the standby has debit 26', () => bank.stored(STANDBY)[0] === 26)
  for (const id of [CONTROLLER, ...BROKERS]) await stage.takeDown(id, 'crash')
  bank.narrate('The region dies between the debit and the credit of transfer 26.')
  await stage.takeDown(STANDBY, 'stop')
  stage.cluster.heal()
  const { losses } = (await stage.recover(STANDBY, { apply: false })).standby!
  const discarded = losses.find(({ topic }) => topic === 'debits')?.discardedOffsets ?? 0
  bank.narrate(
    `The operator stops the standby. The preview of "cluster recover" finds ${plural(discarded, 'offset')} of debits and their markers beyond its consistent point.`,
  )
  await stage.recover(STANDBY, { apply: true })
  bank.narrate('With --yes, it returns to that point and aborts what was open there.')
  await stage.restart(STANDBY)
}

async function untilNewPoint(stage: DemoScenarioCluster): Promise<void> {
  const { clock } = stage.cluster
  const sinceMs = clock.monotonicMs()
  await stage.waitUntil('the standby has a new point', () => {
    const ageMs = stage.cluster.server(STANDBY).broker?.standby.keeper.report?.pointAgeMs ?? null
    return ageMs !== null && ageMs < clock.monotonicMs() - sinceMs
  })
  // The controller learns of the point with the standby's next heartbeat.
  while ((await stage.client.admin.standbys.list())[0]!.pointAgeMs === null) await stage.sleep(POLL_MS)
}

function totalsText([debits, credits]: readonly [Ledger, Ledger]): string {
  return `The debits total ${formatCount(debits.total)}, and the credits ${formatCount(credits.total)}.`
}
