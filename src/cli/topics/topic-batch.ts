// Applies one change to several topics. The protocol changes one topic at a time, so all are checked before the first is changed.
import type { Admin } from '../../client/admin/admin.ts'
import { VltavaError } from '../../model/errors.ts'
import { PERMISSION_QUERY_RESOURCES_MAX } from '../../model/limits.ts'
import { topicNameValidationError } from '../../model/topic-name.ts'
import { printToStderr, type Terminal, UsageError } from '../terminal/terminal.ts'

export interface TopicOption {
  readonly topic?: readonly string[]
}

/** The topics of the arguments and of --topic, each once. */
export function topicNames(names: readonly string[], { topic = [] }: TopicOption): readonly string[] {
  return [...new Set([...names, ...topic])]
}

export function oneTopicName(name: string | undefined, options: TopicOption): string {
  const [first, ...others] = topicNames(name === undefined ? [] : [name], options)
  if (others.length > 0) throw new UsageError('this command takes one topic; run it once for each')
  return first!
}

interface Batch {
  readonly names: readonly string[]
  readonly operation: 'create' | 'delete'
  /** --if-not-exists or --if-exists. */
  readonly isConditional: boolean
}

/** Stops at the first failure, since its cause, such as a wrong config or a missing controller, would fail the others too. */
export async function changeEachTopic(
  batch: Batch,
  { admin, terminal }: { readonly admin: Admin; readonly terminal: Terminal },
  change: (name: string) => Promise<void>,
): Promise<void> {
  const { names, operation } = batch
  if (names.length === 1) return await change(names[0]!)
  const problems = await findProblems(batch, admin)
  for (const { message } of problems) printToStderr(terminal, message)
  if (problems[0] !== undefined) throw new VltavaError(problems[0].code, `No topic was ${operation}d.`)
  for (const [i, name] of names.entries()) {
    try {
      await change(name)
    } catch (error) {
      const rest = names.slice(i + 1)
      printToStderr(
        terminal,
        `Stopped at ${name}.${rest.length === 0 ? '' : ` Not ${operation}d: ${rest.join(', ')}.`}`,
      )
      throw error
    }
  }
}

type Problem = Pick<VltavaError, 'code' | 'message'>

async function findProblems(
  { names, operation, isConditional }: Batch,
  admin: Admin,
): Promise<readonly Problem[]> {
  const problems = names.flatMap((name): Problem[] => {
    const message = topicNameValidationError(name)
    return message === null ? [] : [{ code: 'INVALID_TOPIC', message }]
  })
  if (problems.length > 0) return problems
  const existing = new Set((await admin.listTopics()).map(({ name }) => name))
  for (let start = 0; start < names.length; start += PERMISSION_QUERY_RESOURCES_MAX) {
    const { topics, cluster, principal } = await admin.permissions({
      topics: names.slice(start, start + PERMISSION_QUERY_RESOURCES_MAX),
    })
    for (const [name, allowed] of topics) {
      // A topic that this client may not describe is not listed, even if it exists.
      const isMissing = !existing.has(name) && allowed.includes('describe')
      if (!allowed.includes(operation) && !cluster.includes(operation)) {
        const message = `${principal} may not ${operation} topic ${name}; "vltava acl add" grants that.`
        problems.push({ code: 'TOPIC_AUTHORIZATION_FAILED', message })
      } else if (!isConditional && operation === 'create' && existing.has(name)) {
        const message = `Topic ${name} exists already; leave it out, or add --if-not-exists.`
        problems.push({ code: 'TOPIC_ALREADY_EXISTS', message })
      } else if (!isConditional && operation === 'delete' && isMissing) {
        const message = `Topic ${name} does not exist; leave it out, or add --if-exists.`
        problems.push({ code: 'UNKNOWN_TOPIC_OR_PARTITION', message })
      }
    }
  }
  return problems
}
