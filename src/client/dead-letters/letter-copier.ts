// Decides where the copy of a dead letter goes, and what it holds. A *replay* copies dead letters so that they are handled again. A
// letter's *source* is the topic and the group in which its record failed. The copy goes to that group's retry topic, which no other group
// reads, or with `toSource` to the source topic itself.
//
// The copy is written with the permissions of whoever runs the replay. But anyone who may write to the dead-letter topic chooses the
// headers that name the source, and can so forge a letter. So the caller must name the source, unless the dead-letter topic's name or its
// ACLs vouch for it.
import { checkReplay, describePermissions } from '../../formats/protocol/security.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { checkGroupId } from '../../model/group-names.ts'
import { ANONYMOUS_PRINCIPAL } from '../../model/login.ts'
import {
  type DeadLetterInfo,
  deadLetterTopicName,
  headersForSource,
  onlyFailureHeaders,
  retryTopicName,
  sourcesInName,
  withoutDeadLetterHeaders,
} from '../../model/queues/dead-letter-format.ts'
import { checkTopicName } from '../../model/topic-name.ts'
import { unlessCallEnded } from '../admin/admin-call.ts'
import { ANY_BROKER, fetchMetadata } from '../cluster/call.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import type { ProducerRecord } from '../common/records.ts'
import type { Selection } from './dead-letter-options.ts'
import { clusterCall, type DeadLetter, type DeadLetterCall, findTopic } from './letter-scan.ts'

const TO_SOURCE_ADVICE =
  'Replay with --to-source (toSource: true) to write it to its source topic, for every group.'

export class LetterCopier {
  readonly #call: DeadLetterCall
  /** The letters to replay. Its `topic` and `group` are the source as far as the caller has named it, and otherwise null. */
  readonly #selection: Selection
  readonly #toSource: boolean
  /**
   * The sources that have passed `#requireTrusted`, each at most twice. The scan of the dead-letter topic (letter-scan.ts) limits the
   * number of sources.
   */
  readonly #trusted = new Set<string>()
  /** At most one for each source that the scan has accepted. */
  readonly #destinations = new Map<string, TopicView>()
  #topics: ReadonlySet<string> | null = null

  constructor(call: DeadLetterCall, selection: Selection, toSource: boolean) {
    this.#call = call
    this.#toSource = toSource
    this.#selection = selection
  }

  /**
   * The copy gets a new timestamp, or retention could delete it at once. It keeps `vltava-depends-on`: the record still depends on
   * the same records, which a causal consumer that lags may not have seen yet.
   * @throws VltavaError if the destination does not exist or is not trusted, or the letter's record is lost
   */
  async copyOf(letter: DeadLetter, source: DeadLetterInfo): Promise<ProducerRecord> {
    const retryTopic = this.#toSource ? null : await this.#retryTopic(source)
    await this.#requireTrusted(source)
    const { key, value, headers } =
      source.omitted === undefined ? letter : await this.#restore(letter, source)
    if (retryTopic !== null) return { topic: retryTopic, key, value, headers }
    const { name: topic, partitions } = await this.#destination(source.topic)
    // Without a key, the partition is all that relates a record to others.
    const hasPartition = source.partition >= 0 && source.partition < partitions.length
    const partition = key === null && hasPartition ? source.partition : undefined
    // The dead-letter headers are dropped here. A letter of a letter keeps only the one that names the first record of the chain.
    return { topic, partition, key, value, headers: headersForSource(headers) }
  }

  /**
   * Reads the original record from the source topic, for a letter that lacks its key, value or headers. `omitted` says why it lacks them.
   * Such a letter must not be copied as it is: its null value would be a tombstone, or an empty job.
   */
  async #restore(
    letter: DeadLetter,
    source: DeadLetterInfo,
  ): Promise<Pick<DeadLetter, 'key' | 'value' | 'headers'>> {
    const { abort, read } = this.#call
    const { topic, partition, offset, timestampMs, omitted } = source
    const missing = `It lacks its record (${omitted})`
    const [record] = await abort
      .step(() => read({ topic, partition, from: offset, limit: 1, isolation: 'read_uncommitted' }))
      .then(
        ({ records }) => records,
        (thrown: unknown) => {
          // This rethrows if the replay was aborted or the client was closed.
          const cause = unlessCallEnded(thrown)
          if (cause.code === 'OFFSET_OUT_OF_RANGE') return []
          throw new VltavaError(cause.code, `${missing}, and "${topic}" cannot be read. ${cause.message}`, {
            cause,
          })
        },
      )
    // The timestamp tells the record from one of a later topic with the same name.
    if (record?.offset !== offset || record.timestampMs !== timestampMs) {
      const detail = `${missing}, and partition ${partition} of "${topic}" no longer has it at offset ${offset}.`
      throw new VltavaError('OFFSET_OUT_OF_RANGE', detail)
    }
    const headers = [...withoutDeadLetterHeaders(record.headers), ...onlyFailureHeaders(letter.headers)]
    return { key: record.key, value: record.value, headers }
  }

  async #retryTopic({ topic, group }: DeadLetterInfo): Promise<string> {
    if (group === null) {
      const detail = `It comes from a consumer without a group, which has no retry topic. ${TO_SOURCE_ADVICE}`
      throw new VltavaError('UNKNOWN_TOPIC_OR_PARTITION', detail)
    }
    const name = retryTopicName(topic, group)
    try {
      return (await this.#destination(name)).name
    } catch (thrown) {
      const cause = toVltavaError(thrown)
      if (cause.code !== 'UNKNOWN_TOPIC_OR_PARTITION') throw cause
      const detail = `Its retry topic "${name}" does not exist: only workers of topic.consume() and topic.work() create and read one, and Kafka's consumers do not. ${TO_SOURCE_ADVICE}`
      throw new VltavaError(cause.code, detail, { cause })
    }
  }

  async #destination(name: string): Promise<TopicView> {
    const topic = this.#destinations.get(name) ?? (await findTopic(this.#call, checkTopicName(name)))
    this.#destinations.set(name, topic)
    return topic
  }

  /**
   * A source that the caller has named in full needs no check. Any other must not contradict the dead-letter topic's name, and the broker
   * must then confirm from the ACLs that nobody could have forged it. The latter is skipped if the copy reaches only the group that the
   * caller has named, and reads nothing from the source topic.
   * @param source that of a letter in the selection
   */
  async #requireTrusted(source: DeadLetterInfo): Promise<void> {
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
    this.#topics ??= new Set(
      (await fetchMetadata(clusterCall(this.#call), null)).topics.map(({ name }) => name),
    )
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
    const { isAuthorizerOn, principal } = await clusterCall(this.#call).send(
      describePermissions,
      request,
      ANY_BROKER,
    )
    // Without ACLs, an anonymous caller has no permission that others lack.
    return isAuthorizerOn || principal !== ANONYMOUS_PRINCIPAL
  }

  async #isTrustedByBroker({ topic, group }: DeadLetterInfo, readsSource: boolean): Promise<boolean> {
    const { deadLetterTopic } = this.#selection
    const request = { deadLetterTopic, topic, group, toSource: this.#toSource, readsSource }
    return (await clusterCall(this.#call).send(checkReplay, request, ANY_BROKER)).isTrusted
  }
}

/** The error offers no command to paste, because a command built from the headers would trust them after all. */
function untrustedError({ topic, group }: DeadLetterInfo, reason: string): VltavaError {
  const names = `the topic "${topic}" and ${group === null ? 'no group' : `the group ${JSON.stringify(group)}`}`
  const detail = `Its headers name ${names}, but ${reason}, so it may be forged. Name the source whose letters you trust, with --topic and --group (the options topic and group).`
  return new VltavaError('POLICY_VIOLATION', detail)
}
