import type { Stage } from '../../support/stage.ts'

export async function createTopics(stage: Stage, prefix: string, count = 1): Promise<void> {
  const client = stage.newClient()
  for (let i = 0; i < count; i++)
    await stage.done(
      client.admin.createTopic({ name: `${prefix}-${i}`, partitions: 1, replicationFactor: 1 }),
    )
  await stage.done(client.close())
  await stage.pass(500)
}

export async function conflicts(stage: Stage): Promise<string[]> {
  const { problems } = await stage.done(stage.newClient().admin.cluster.health())
  return problems
    .filter(({ code }) => code === 'metadata-conflict')
    .map(({ message, advice }) => `${message}. ${advice}`)
}
