import {
  type ClassifiedAnomaly,
  classifyAnomaly,
  type EvidenceByCheck,
} from '../../../src/core/history-checker/anomaly.ts'
import {
  formatHistoryValue,
  type HistoryValue,
  type TopicPartitionKey,
} from '../../../src/core/history-checker/history.ts'

interface Promised {
  readonly value: HistoryValue
  isAcknowledged: boolean
}

/**
 * CHK-19: what was acknowledged or read stands in the log for ever, at its offset and unchanged. A simulator tells it of
 * every acknowledgement and every read as they happen, and holds each new leader's log against it.
 */
export class AckOracle {
  readonly #keys = new Map<TopicPartitionKey, Map<number, Promised>>()

  /** @returns null as long as it agrees with everything before. */
  acked(key: TopicPartitionKey, offset: number, value: HistoryValue): ClassifiedAnomaly<'ack-truth'> | null {
    return this.#promise(key, { offset, value, isAcknowledged: true })
  }

  /** @returns null as long as it agrees with everything before. */
  consumed(
    key: TopicPartitionKey,
    offset: number,
    value: HistoryValue,
  ): ClassifiedAnomaly<'ack-truth'> | null {
    return this.#promise(key, { offset, value, isAcknowledged: false })
  }

  /**
   * The promised records that a readable log lacks.
   * @param valueAt what stands at an offset; undefined: nothing.
   * @param options logStartOffset: below it, retention may have removed records. Default 0.
   */
  missingFrom(
    key: TopicPartitionKey,
    valueAt: (offset: number) => HistoryValue | undefined,
    options: { readonly logStartOffset?: number } = {},
  ): readonly ClassifiedAnomaly<'ack-truth'>[] {
    const findings: ClassifiedAnomaly<'ack-truth'>[] = []
    for (const [offset, promised] of this.#keys.get(key) ?? []) {
      if (offset < (options.logStartOffset ?? 0)) continue
      const found = valueAt(offset)
      if (found !== promised.value)
        findings.push(brokenPromise(key, { offset, promised, found: found ?? null }))
    }
    return findings
  }

  #promise(
    key: TopicPartitionKey,
    shown: { readonly offset: number } & Promised,
  ): ClassifiedAnomaly<'ack-truth'> | null {
    const { offset, value, isAcknowledged } = shown
    let offsets = this.#keys.get(key)
    if (offsets === undefined) {
      offsets = new Map()
      this.#keys.set(key, offsets)
    }
    const before = offsets.get(offset)
    if (before === undefined) offsets.set(offset, { value, isAcknowledged })
    else if (before.value !== value) return brokenPromise(key, { offset, promised: before, found: value })
    else before.isAcknowledged ||= isAcknowledged
    return null
  }
}

function brokenPromise(
  key: TopicPartitionKey,
  broken: { readonly offset: number; readonly promised: Promised; readonly found: HistoryValue | null },
): ClassifiedAnomaly<'ack-truth'> {
  const { offset, promised, found } = broken
  const { value, isAcknowledged } = promised
  const promisedBy = isAcknowledged ? 'acknowledged' : 'consumed'
  const evidence: EvidenceByCheck['ack-truth'] = { offset, value, promisedBy, found }
  const now = found === null ? 'nothing stands there' : `${formatHistoryValue(found)} stands there`
  const message = `${key}: ${formatHistoryValue(value)} was ${promisedBy} at offset ${offset}, but ${now} now.`
  const report = { name: 'ack-truth', key, process: null, events: [], evidence, message } as const
  return classifyAnomaly(report, false) as ClassifiedAnomaly<'ack-truth'>
}
