import { expect } from 'vitest'
import { DamageStage, OLD } from './damage-stage.ts'

export async function elect({ stage, admin, topic }: DamageStage): Promise<void> {
  stage.node(2).start()
  await stage.virtual.until(() => stage.node(2).isReady && topic.image.leader === null)
  await stage.done(admin.electLeaders({ topic: 't', election: { kind: 'unclean', replica: 2 } }))
}

export async function untilLeading(site: DamageStage): Promise<void> {
  await site.stage.virtual.until(() => site.topic.leaders.length > 0 && site.damage === undefined)
}

/** Broker 2 has missed the last record, and the leader is gone. */
export async function startBehind(): Promise<DamageStage> {
  const site = await DamageStage.start({ replicas: [3, 2] })
  site.stage.node(2).kill()
  await site.topic.send(['later'])
  await site.untilUploaded()
  site.stage.node(3).kill()
  return site
}

export async function checkUploadAfter(lose: (site: DamageStage) => unknown): Promise<void> {
  const site = await startBehind()
  lose(site)
  await elect(site)
  await untilLeading(site)
  expect(await site.storedValues()).toEqual([...OLD, 'later'])
}
