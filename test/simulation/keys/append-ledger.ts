// Every call of `append` and `update`, and the items that it left in the log. It checks CONDITION, ID-ONCE, DEFINITE and RECEIPT.
import type { Offset } from '../../../src/model/ids.ts'
import { demand } from '../invariants/violation.ts'
import { type KeyLog, type KeyRecord, matches, type Version } from './key-log.ts'

export type Condition =
  | { readonly kind: 'none' | 'absent' }
  | { readonly kind: 'version'; readonly version: Version }
  /** `update` hides the version, but its function gets the value, which is unique. */
  | { readonly kind: 'value'; readonly value: string }
  | { readonly kind: 'end-offset'; readonly endOffset: Offset }

export interface Item {
  /** Unique in the run. */
  readonly name: string
  readonly key: string
  /** The caller's id. Without one it names the call, for which the client makes an id. */
  readonly id: string
  readonly values: readonly (string | null)[]
  readonly condition: Condition
}

export interface ItemReceipt extends Version {
  readonly firstOffset: Offset
  readonly duplicate: boolean
}

interface StoredItem {
  readonly item: Item
  readonly first: KeyRecord
}

export class AppendLedger {
  readonly #onMark: (name: string) => void
  readonly #items = new Map<string, Item>()
  /** By key and id. */
  readonly #stored = new Map<string, readonly StoredItem[]>()
  /** The codes of the definite errors. */
  readonly #refusals = new Map<Item, string>()

  constructor(onMark: (name: string) => void) {
    this.#onMark = onMark
  }

  /** Call it before the item is sent. */
  add(item: Item): void {
    this.#items.set(item.name, item)
  }

  /** Call it for each committed batch, before the log gets its records. Batches of other writers are ignored. */
  checkBatch(log: KeyLog, name: string, records: readonly KeyRecord[]): void {
    const item = this.#items.get(name)
    if (item === undefined) return
    const first = records[0]!
    const subject = `${log.model.name}: ${name} at ${first.offset}`
    demand(
      records.length === item.values.length &&
        records.every(({ key, value }, i) => key === item.key && value === item.values[i]),
      'RECEIPT',
      () => `${subject} has the records ${JSON.stringify(records)}`,
    )
    const earlier = this.#copies(item)
    const retained = earlier.find((copy) => !log.mayBeRemoved(copy.first))
    demand(
      retained === undefined,
      'ID-ONCE',
      () => `${subject} repeats the id of ${log.describe(retained!.first)}`,
    )
    if (earlier.length > 0) this.#onMark('id stored again after its removal')
    this.#stored.set(`${item.key} ${item.id}`, [...earlier, { item, first }])
    this.#checkRefusal(item)
    demand(
      holds(item.condition, log, first),
      'CONDITION',
      () =>
        `${subject} needs ${JSON.stringify(item.condition)}, but follows ${log.describe(log.latest(item.key, first.offset))}`,
    )
    this.#markRareCases(log, item)
  }

  checkReceipt(log: KeyLog, item: Item, receipt: ItemReceipt): void {
    const { firstOffset, offset, leaderEpoch, duplicate } = receipt
    const copy = this.#copies(item).find(({ first }) => matches(first, { offset: firstOffset, leaderEpoch }))
    demand(
      copy !== undefined &&
        offset === firstOffset + copy.item.values.length - 1 &&
        duplicate === (copy.item !== item),
      'RECEIPT',
      () =>
        `${log.model.name}: ${item.name} got ${JSON.stringify(receipt)}, but its id is committed as ${JSON.stringify(this.#copies(item))}`,
    )
    if (copy!.item !== item) this.#onMark('repeated id got the first receipt')
    else if (item.condition.kind !== 'none' && log.history(item.key).at(-1)!.leaderEpoch > leaderEpoch)
      this.#onMark('KEY-03 receipt after a failover and a later write')
  }

  /** The item must not be in the log, now or later. */
  addDefiniteError(item: Item, code: string): void {
    this.#refusals.set(item, code)
    this.#checkRefusal(item)
  }

  /** A conflict is a lookup too. It must reflect the version that it refuses, and what was acknowledged before the call. */
  checkConflict(
    log: KeyLog,
    { name, key, condition }: Item,
    current: Version | null,
    acknowledgedBelow: Offset = 0,
  ): void {
    const expected = condition.kind === 'version' ? condition.version : null
    demand(
      current?.offset !== expected?.offset,
      'CONDITION',
      () => `${log.model.name}: ${name} was refused with the version that it named`,
    )
    log.checkLookup(`the conflict of ${name}`, {
      key,
      found: current,
      seenBelow: Math.max(acknowledgedBelow, (expected?.offset ?? -1) + 1),
    })
  }

  #copies({ key, id }: Item): readonly StoredItem[] {
    return this.#stored.get(`${key} ${id}`) ?? []
  }

  #checkRefusal(item: Item): void {
    const code = this.#refusals.get(item)
    const copy = this.#copies(item).find((one) => one.item === item)
    demand(
      code === undefined || copy === undefined,
      'DEFINITE',
      () => `${item.name} of ${item.key} got a definite ${code}, but is committed at ${copy!.first.offset}`,
    )
  }

  #markRareCases(log: KeyLog, { key, condition: { kind } }: Item): void {
    this.#onMark(`item stored with condition ${kind}`)
    const previous = log.history(key).at(-1)
    if (previous === undefined || kind === 'none' || kind === 'end-offset') return
    if (log.model.record(previous.offset)!.transaction !== null)
      this.#onMark(`KEY-08 condition held after a transaction ${log.outcome(previous)}`)
    else if (kind === 'absent')
      this.#onMark(
        `KEY-09 key absent after ${previous.value === null ? 'a tombstone' : 'the log start moved'}`,
      )
  }
}

/** The model ends right before the item, so a transaction whose marker follows the item is still open. */
function holds(condition: Condition, log: KeyLog, { key, offset }: KeyRecord): boolean {
  const latest = log.latest(key, offset)
  const isCommitted = latest !== undefined && log.outcome(latest) === 'committed'
  switch (condition.kind) {
    case 'none':
      return true
    case 'end-offset':
      return offset === condition.endOffset
    case 'absent':
      return log.mayBeAbsent(latest)
    case 'version':
      return isCommitted && matches(latest, condition.version)
    case 'value':
      return isCommitted && latest.value === condition.value
  }
}
