// Runs `vltava cluster health --strict`, and the commands that it prints, until it passes.
import type { Admin } from '../../../src/client/admin/admin.ts'
import type { ClusterProblem } from '../../../src/client/admin/health/health-report.ts'
import { LIMIT, type OperationsContext, runCommand, settle } from './operations-context.ts'

interface Remedy {
  /** The problems whose remedy the operator follows. For the others, the advice is to start nodes and to wait. */
  readonly codes: readonly string[]
  readonly command: RegExp
  readonly run: (admin: Admin, match: RegExpExecArray, context: OperationsContext) => Promise<void>
}

const REMEDIES: Readonly<Record<string, Remedy>> = {
  'topic alter': {
    codes: ['too-few-replicas'],
    command: /vltava topic alter ([\w. -]+?) --replication-factor (\d+)/,
    async run(admin, [, topics, factor]) {
      for (const topic of topics!.split(' '))
        await admin.alterReplicationFactor({ topic, replicationFactor: Number(factor), ...LIMIT })
    },
  },
  'partition elect': {
    codes: ['partitions-offline'],
    // Only as the problem's own command. In the advice, it is for brokers that never return.
    command: /\nvltava partition elect (?:--all|(\S+) --partition (\d+)) --unclean/,
    // No listed loss is excused: the best replica has every record that the others have.
    async run(admin, [, topic, partition], { world, fleet }) {
      const selection = topic === undefined ? {} : { topic, partitions: [Number(partition)] }
      const plans = await admin.planUncleanElections({ ...selection, ...LIMIT })
      world.log(`operator sees the elections ${JSON.stringify(plans)}`)
      // A replica can fail after the health check. The plan then shows its loss as unknown, and the operator waits for it.
      const replicas = plans.flatMap((plan) => plan.replicas)
      if (replicas.some(({ brokerId, state }) => state === 'down' && fleet.members.includes(brokerId))) return
      await admin.electUncleanLeaders(
        plans.filter(({ leader }) => leader !== null),
        LIMIT,
      )
    },
  },
  'topic delete-records': {
    codes: ['history-lost', 'logs-damaged'],
    command: /vltava topic delete-records (\S+) --partition (\d+) --before (\d+)/,
    async run(admin, [, topic, index, offset], { ledger }) {
      const [partition, before] = [Number(index), Number(offset)]
      ledger.excuse(
        (record) => record.topic === topic && record.partition === partition && record.offset < before,
      )
      await admin.deleteRecords({ topic: topic!, partition, before, ...LIMIT })
    },
  },
  rm: {
    codes: ['log-tails-saved'],
    command: /^Broker (\d+) has saved/,
    // No record is excused. The removals are not awaited, because the disk of a node that crashes never responds.
    async run(_, [, id], { fleet }) {
      const { server, disk } = fleet.node(Number(id))
      for (const path of server?.directory.topicDirectories.savedTails.files.keys() ?? [])
        disk.fileSystem.remove(path).catch(() => {})
    },
  },
  restart: {
    codes: ['voter-list-stale'],
    command: /^Controller (\d+) lists/,
    // The fleet has configured the current list already.
    async run(_, [, id], { fleet }) {
      await fleet.stop(Number(id))
      fleet.start([Number(id)])
    },
  },
  'store take-over': {
    codes: ['object-store-not-owned'],
    command: /vltava store take-over/,
    // Only a survivor can have missed a claim. Otherwise the cluster must keep its prefix without help.
    async run(admin, _, context) {
      if (wasRecovered(context)) await admin.store.takeOver(LIMIT)
    },
  },
}

/** @throws InvariantViolation if the remedies do not lead to strict health */
export async function restoreHealth(context: OperationsContext, invariant = 'REMEDY'): Promise<void> {
  const { fleet } = context
  await settle(context, invariant, () =>
    runCommand(context, async (admin) => {
      const { status, problems, brokers } = await admin.cluster.health({ strict: true, ...LIMIT })
      if (status === 'healthy')
        return brokers.length === fleet.members.length
          ? null
          : `the check lists only ${brokers.length} brokers`
      for (const problem of problems) await follow(problem, admin, context)
      return problems.map(({ code, message }) => `${code}: ${message}`).join('; ')
    }),
  )
}

async function follow(problem: ClusterProblem, admin: Admin, context: OperationsContext): Promise<void> {
  // Only the stale metadata of a survivor may leave a gap after the objects.
  if (problem.code === 'logs-damaged' && !wasRecovered(context)) return
  const text = `${problem.message} ${problem.advice}\n${problem.command ?? ''}`
  for (const [name, { codes, command, run }] of Object.entries(REMEDIES)) {
    if (!codes.includes(problem.code)) continue
    const match = command.exec(text)
    if (match === null) continue
    context.world.log(`operator runs ${match[0].trim()}`)
    context.onMark(`remedy ${name}`)
    await run(admin, match, context)
  }
}

function wasRecovered({ world }: OperationsContext): boolean {
  return world.cluster.runningNodes().some(({ server }) => server.broker?.image.recovery !== undefined)
}
