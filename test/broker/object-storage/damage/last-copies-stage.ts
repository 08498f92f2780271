import { expect } from 'vitest'
import { DATA_DIR } from '../../../../src/testing/simulation/simulated-cluster.ts'
import { BackupStage } from '../backup/backup-stage.ts'
import { DamageStage, OLD } from './damage-stage.ts'

export async function startWithCorruptLog() {
  const settings = { 'log.journal.bytes': 0, 'log.tail.cache.bytes': 0, 'log.scrub.interval.ms': 0 }
  const stage = await BackupStage.start({ nodes: 2, settings })
  const topic = await stage.topic('t', [1, 2])
  await topic.send(OLD)
  const corrupt = (nodeId: number): void => {
    const { fileSystem } = stage.node(nodeId).disk
    const filesIn = (path: string): string[] => [
      path,
      ...fileSystem.peekNames(path).flatMap((name) => filesIn(`${path}/${name}`)),
    ]
    fileSystem.flip(
      filesIn(DATA_DIR).find((path) => path.includes(topic.id) && path.endsWith('.log'))!,
      65,
      1,
    )
  }
  corrupt(1)
  const untilRemoved = () => stage.virtual.until(() => topic.image.replicas.length === 1)
  return { stage, topic, admin: stage.client.admin, corrupt, untilRemoved }
}

export async function checkReassignedLastCopy(replicas: number[]): Promise<void> {
  const site = await DamageStage.start({ replicas: [1, 3] })
  const { stage } = site
  stage.node(3).kill()
  await site.moveToStore()
  stage.node(3).start()
  await stage.virtual.until(() => stage.node(3).isReady && site.topic.image.isr.length === 2)
  site.corrupt(site.keys('log')[1]!)
  await stage.place('t', replicas)
  await stage.virtual.until(() => site.damage === undefined)
  expect(await site.storedValues()).toEqual(OLD)
}

export async function checkRepairBefore(
  remove: (admin: BackupStage['client']['admin']) => Promise<unknown>,
): Promise<void> {
  const { stage, topic, admin, untilRemoved } = await startWithCorruptLog()
  await stage.done(remove(admin))
  await untilRemoved()
  expect([topic.image.replicas, stage.count('damage-repaired')]).toEqual([[1], 1])
  expect(await topic.readAll()).toEqual(OLD)
  expect(stage.virtual.logged.splice(0)).toEqual([expect.stringContaining('log-damaged')])
}
