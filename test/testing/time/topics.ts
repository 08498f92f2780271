import type { Client } from '../../../src/client/client.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import type { TopicCreateOptions } from '../../../src/client/typed/create-options.ts'
import type { Topic } from '../../../src/client/typed/topic.ts'

export const MINUTE_MS = 60_000
export const HOUR_MS = 60 * MINUTE_MS

export type TextTopic = Topic<string | null>

export async function createTopic(
  client: Client,
  options: TopicCreateOptions = {},
  name = 'jobs',
): Promise<TextTopic> {
  const topic = client.topic(name, { value: text(), tombstones: true })
  await topic.create(options)
  return topic
}

export async function storedValues(topic: TextTopic): Promise<(string | null)[]> {
  const values = []
  for await (const { value } of topic.records({ follow: false })) values.push(value)
  return values
}
