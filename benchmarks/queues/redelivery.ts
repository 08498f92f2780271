// The time from `kill -9` of a worker until another one has been given all its jobs.
import { randomUUID } from 'node:crypto'
import { fileURLToPath } from 'node:url'
import { createClient } from '../../dist/client/node.js'
import { fail } from '../peers/clients/driver.js'
import { type Row, soleRow } from '../report/rows.js'
import { takeTurns } from '../turns.js'
import { GROUP, jobsFrom, Tally } from './jobs.js'
import { PARTITIONS, type Stage, withinGrace } from './stage.js'
import { createJobTopic } from './vltava.js'

const JOBS = 100

export async function measureRedelivery(stage: Stage): Promise<readonly Row[]> {
  const [series] = await takeTurns(stage, { scenario: 'redelivery', unit: ' ms' }, [
    { title: 'Vltava', warmTurns: 0, turn: async () => ({ figure: await redeliveryMs(stage) }) },
  ])
  return [soleRow(`redelivery of ${JOBS} jobs after \`kill -9\` of their worker`, series!)]
}

async function redeliveryMs(stage: Stage): Promise<number> {
  const { bootstrap } = await stage.vltava()
  const client = createClient({ bootstrap })
  const topic = await createJobTopic(client, randomUUID(), PARTITIONS)
  await topic.sendAll(jobsFrom(0, JOBS).map((value) => ({ value, partition: value.id % PARTITIONS })))
  const processes = stage.group()
  const script = fileURLToPath(new URL('stuck-worker.js', import.meta.url))
  const victim = processes.start([process.execPath, script, bootstrap, topic.name, String(JOBS)])
  await processes.whenLogged(/holds all jobs/)
  const tally = new Tally()
  const heir = topic.work(GROUP, ({ value }) => tally.add(value.id), { concurrency: JOBS })
  heir.done.catch(fail)
  await heir.ready()
  tally.verify(0)
  const killedMs = performance.now()
  victim.kill('SIGKILL')
  await withinGrace('the jobs of the killed worker are delivered again', tally.reach(JOBS))
  const elapsedMs = performance.now() - killedMs
  await heir.close()
  tally.verify(JOBS)
  processes.end()
  await client.close()
  return elapsedMs
}
