// The time from the start of `cluster recover --yes` to the first acknowledged write, when every partition must be truncated.
import { execFile } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { formatCount } from '../../dist/base/display.js'
import type { RecoveryReport } from '../../dist/server/recovery/recover-directory.js'
import type { Benchmark } from '../benchmark.js'
import { READY_MS } from '../cluster.js'
import { ORDINARY, Regions, roundedSeconds, STANDBY } from './regions.js'

const LAUNCHER = fileURLToPath(new URL('../../bin/vltava.cjs', import.meta.url))
const TOPIC = 'events'
const RECORDS_PER_PARTITION = 10
const VALUE = new Uint8Array(100).fill(120)

export const benchmarkStandbyRecovery: Benchmark = ({ small, print }) =>
  Regions.run(small, async (regions) => {
    const { client, cluster } = regions
    const [partitions, intervalMs] = small ? [10, 5_000] : [1_000, 30_000]
    await client.admin.createTopic({ name: TOPIC, partitions, replicationFactor: 3, timeoutMs: READY_MS })
    const producer = client.producer()
    const send = (i: number): Promise<unknown> =>
      producer.send({ topic: TOPIC, partition: i % partitions, value: VALUE })
    const sendToAll = (each: number): Promise<unknown> =>
      Promise.all(Array.from({ length: partitions * each }, (_, i) => send(i)))
    await sendToAll(RECORDS_PER_PARTITION)
    // The long interval keeps the point in place while the standby copies the next records.
    await regions.addStandby({ 'standby.point.interval.ms': String(intervalMs) })
    await regions.untilPoint()
    await sendToAll(RECORDS_PER_PARTITION)
    await sleep(intervalMs / 5)

    // Nodes that fall silent are the slow case: the command and the client must wait for their timeouts.
    for (const id of ORDINARY) cluster.signal(id, small ? 'SIGKILL' : 'SIGSTOP')
    const stopMs = performance.now()
    await cluster.stop(READY_MS, [cluster.node(STANDBY)])
    const startMs = performance.now()
    const args = [
      LAUNCHER,
      'cluster',
      'recover',
      '--data-dir',
      cluster.node(STANDBY).dataDir,
      '--yes',
      '--json',
    ]
    const { stdout } = await promisify(execFile)(process.execPath, args, { maxBuffer: 2 ** 26 })
    const commandMs = performance.now() - startMs
    regions.startStandby()
    await send(0)
    const firstWriteMs = performance.now() - startMs
    await sendToAll(1)
    const result = {
      partitions,
      stopSeconds: roundedSeconds(startMs - stopMs),
      commandSeconds: roundedSeconds(commandMs),
      firstWriteSeconds: roundedSeconds(firstWriteMs),
      allPartitionsSeconds: roundedSeconds(performance.now() - startMs),
    }
    print(
      `standby-recovery: ${formatCount(partitions)} partitions; the command takes ${result.commandSeconds} s; from its start, a running producer ` +
        `writes after ${result.firstWriteSeconds} s, and to every partition after ${result.allPartitionsSeconds} s; the stop before it took ${result.stopSeconds} s`,
    )
    const { losses } = (JSON.parse(stdout) as RecoveryReport).standby!
    const truncated = losses.filter(({ topic, discardedOffsets }) => topic === TOPIC && discardedOffsets > 0)
    if (!small && truncated.length < partitions)
      throw new Error(`Only ${truncated.length} partitions had records beyond the point.`)
    return result
  })
