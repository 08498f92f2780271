// Guards a replay against forged dead letters. A letter's headers name its *source*: the topic and group that it failed in. The replay
// writes the letter to that group's retry topic or to that topic, with the permissions of whoever runs it. But anyone who may write to the
// dead-letter topic chooses those headers. So the caller must name the source, unless the dead-letter topic's name or its ACLs vouch for
// it.

import { checkReplay } from '../../formats/protocol/security/check-replay.ts'
import { describePermissions } from '../../formats/protocol/security/permissions.ts'
import { VltavaError } from '../../model/errors.ts'
import { checkGroupId } from '../../model/group-names.ts'
import { ANONYMOUS_PRINCIPAL } from '../../model/login.ts'
import {
  type DeadLetterInfo,
  deadLetterTopicName,
  sourcesInName,
} from '../../model/queues/dead-letter-format.ts'
import { checkTopicName } from '../../model/topic-name.ts'
import { ANY_BROKER, Call, fetchMetadata } from '../cluster/call.ts'
import type { Selection } from './dead-letter-options.ts'
import type { DeadLetterCall } from './letter-scan.ts'

export class SourceCheck {
  readonly #call: DeadLetterCall
  /** The letters to replay. Its `topic` and `group` are the source as far as the caller has named it, and otherwise null. */
  readonly #selection: Selection
  /** Whether the letters go to the source topic itself, and not to the group's retry topic. */
  readonly #toSource: boolean
  /** The sources that have passed the check. It has at most two entries for each source that the scan has accepted. */
  readonly #trusted = new Set<string>()
  #topics: ReadonlySet<string> | null = null

  constructor(call: DeadLetterCall, selection: Selection, toSource: boolean) {
    this.#call = call
    this.#selection = selection
    this.#toSource = toSource
  }

  /** @param source that of a letter in the selection */
  async requireTrusted(source: DeadLetterInfo): Promise<void> {
    const { topic, group } = this.#selection
    if (topic !== null && (this.#toSource || group !== null)) return
    // If the letter omits a part of its record, the replay reads the original from the source topic. A forged letter could so disclose it.
    const readsSource = source.omitted !== undefined
    const key = JSON.stringify([source.topic, source.group, readsSource])
    if (this.#trusted.has(key)) return
    checkTopicName(source.topic)
    if (source.group !== null) checkGroupId(source.group)
    if (await this.#contradictsName(source))
      throw untrustedError(source, 'the dead-letter topic is named after others')
    const reachesOnlyNamedGroup = group !== null && !this.#toSource && !readsSource
    if (!reachesOnlyNamedGroup && !(await this.#isTrustedByBroker(source, readsSource)))
      throw untrustedError(source, 'a principal without access to them may write to the dead-letter topic')
    this.#trusted.add(key)
  }

  /**
   * Whether the dead-letter topic is named after another source than the letter's. The default name is dlq.<topic>.<group>, and
   * `sourcesInName` lists the ways to read a name like that in which the topic, or the group's retry topic, exists.
   */
  async #contradictsName({ topic, group }: DeadLetterInfo): Promise<boolean> {
    const { deadLetterTopic } = this.#selection
    if (group !== null && deadLetterTopicName(topic, group) === deadLetterTopic) return false
    this.#topics ??= new Set((await fetchMetadata(this.#newCall(), null)).topics.map(({ name }) => name))
    const sources = sourcesInName(deadLetterTopic, this.#topics)
    // Without a retry topic, the end of a name such as dlq.orders.v2 need not be a group.
    const allowsAnyGroup = this.#toSource || this.#selection.group !== null
    if (sources.length === 0) return false
    if (sources.some((one) => one.topic === topic && (allowsAnyGroup || !one.hasRetryTopic))) return false
    return await this.#isNameBinding(sources.some(({ hasRetryTopic }) => hasRetryTopic))
  }

  /**
   * Whether a letter must match the source in the dead-letter topic's name. The name protects where the broker's check of the ACLs cannot:
   * against writers with tokens, and against ACLs that were removed since.
   * @param isDefaultName whether the group in the name has a retry topic, which shows that the name is that group's default one
   */
  async #isNameBinding(isDefaultName: boolean): Promise<boolean> {
    // A name such as dlq.orders.all only resembles that of a group's own topic.
    if (!isDefaultName) return false
    const request = { topics: [], groups: [] }
    const { isAuthorizerOn, principal } = await this.#newCall().send(describePermissions, request, ANY_BROKER)
    // Without ACLs, an anonymous caller has no permission that others lack.
    return isAuthorizerOn || principal !== ANONYMOUS_PRINCIPAL
  }

  async #isTrustedByBroker({ topic, group }: DeadLetterInfo, readsSource: boolean): Promise<boolean> {
    const { deadLetterTopic } = this.#selection
    const request = { deadLetterTopic, topic, group, toSource: this.#toSource, readsSource }
    return (await this.#newCall().send(checkReplay, request, ANY_BROKER)).isTrusted
  }

  #newCall(): Call {
    return new Call(this.#call.context, undefined, this.#call.abort)
  }
}

/** The error offers no command to paste, because a command built from the headers would trust them after all. */
function untrustedError({ topic, group }: DeadLetterInfo, reason: string): VltavaError {
  const names = `the topic "${topic}" and ${group === null ? 'no group' : `the group ${JSON.stringify(group)}`}`
  const detail = `Its headers name ${names}, but ${reason}, so it may be forged. Name the source whose letters you trust, with --topic and --group (the options topic and group).`
  return new VltavaError('POLICY_VIOLATION', detail)
}
