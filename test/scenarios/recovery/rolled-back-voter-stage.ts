import type { Stage } from './stage.ts'

export async function createTopics(stage: Stage, prefix: string, count = 1): Promise<void> {
  const client = stage.client()
  for (let i = 0; i < count; i++)
    await stage.virtual.done(
      client.admin.createTopic({ name: `${prefix}-${i}`, partitions: 1, replicationFactor: 1 }),
    )
  await stage.virtual.done(client.close())
  await stage.virtual.pass(500)
}

export async function conflicts(stage: Stage): Promise<string[]> {
  const { problems } = await stage.virtual.done(stage.client().admin.cluster.health())
  return problems
    .filter(({ code }) => code === 'metadata-conflict')
    .map(({ message, advice }) => `${message}. ${advice}`)
}
