// Chooses how much of the untouched stored data an update can keep without changing what readers get (ADR 103).
// A record stores a schema's "input", and readers and the update's function get its "output". value-merge.ts lists the places of the
// function's result that are untouched, and where the stored form could be put back: unknown fields, the inputs of transforms, and
// defaults, which were not stored. But a schema is arbitrary code, so putting one back can change what readers get.
// This class therefore tries candidates, from the one that keeps the most to the one that keeps nothing. For each it makes a "reading": it
// encodes the candidate and decodes it as a reader would. The first candidate that reads as the function intended is stored.
// A place is "guarded" if the schema would transform it a second time, should the function's result be stored there as it is.
import { VltavaError } from '../../../model/errors.ts'
import { valueAt } from '../codecs/loss-probe.ts'
import { JsonNumber } from '../codecs/value-fingerprint.ts'
import { differences, isWithin, type Path, withValues } from '../codecs/value-paths.ts'
import type { Doubts } from './update-warnings.ts'
import { Merge, type MergeBase, type Untouched } from './value-merge.ts'
import {
  areRead,
  byField,
  hasTime,
  isSameAt,
  PROBED_FIELDS_MAX,
  type Reading,
  type RecordCodec,
  readProbed,
  tryReading,
  withInputsOf,
} from './value-reader.ts'

type Attempt = Reading | VltavaError

/** What to store, or the untouched field that every candidate would corrupt. */
export type Choice = { readonly reading: Reading; readonly doubts: Doubts } | { readonly corrupted: Path }

/** What readers should get. */
interface Intent {
  /** The reading of the function's result, or the result itself if it is no valid input. */
  readonly expected: unknown
  /** Outputs in the result that the schema may not read back. Readers should get them as the function returned them. */
  readonly outputs: readonly Untouched[]
  /** The outputs that must be put back or read as they were, because the schema would otherwise transform them twice. */
  readonly guarded: readonly Untouched[]
  /** Where `expected` has an input, whose reading is unknown. */
  readonly unchecked: readonly Path[]
}

export class MergeChoice {
  readonly #codec: RecordCodec
  readonly #stored: unknown
  readonly #result: unknown
  readonly #plain: Attempt
  readonly #merge: Merge

  /** @param plain the reading of the function's result as it is */
  constructor(codec: RecordCodec, base: MergeBase, result: unknown, plain: Attempt) {
    this.#codec = codec
    this.#stored = base.root.stored
    this.#result = result
    this.#plain = plain
    this.#merge = new Merge(base, result)
  }

  async choose(): Promise<Choice> {
    const { all, guarded } = await this.#guard(await this.#withoutNeedlessGuesses())
    const intent = await this.#intentOf(
      all.filter(({ kind }) => kind !== 'unknown'),
      guarded,
    )
    for await (const { kept, wanted } of this.#candidates(all, guarded)) {
      const reading = await this.#readWith(kept)
      if (!(reading instanceof VltavaError) && isAsIntended(reading, intent, kept))
        return { reading, doubts: this.#doubtsOf(reading, kept, wanted) }
    }
    return { corrupted: guarded.find((one) => !this.#survives(one))?.path ?? [] }
  }

  /**
   * Yields the sets of places to put back, from the largest to the smallest. A place in `wanted` that is not in `kept` counts as a loss.
   */
  async *#candidates(
    all: Untouched[],
    guarded: Untouched[],
  ): AsyncGenerator<{ kept: Untouched[]; wanted: Untouched[] }> {
    const inputs = ofKind(all, 'input')
    const unknown = ofKind(all, 'unknown')
    yield { kept: all, wanted: all }
    if (guarded.length > inputs.length) yield { kept: [...unknown, ...guarded], wanted: all }
    yield { kept: [...unknown, ...inputs], wanted: all }
    const unread = await this.#unreadOf(unknown)
    if (unread !== null) yield { kept: unread, wanted: [...unread, ...inputs] }
    yield { kept: inputs, wanted: all }
    yield { kept: [], wanted: all }
  }

  /**
   * Finds the defaults that the schema would change if they were stored as inputs. These are guarded like the inputs of transforms. Any
   * other default that is only a guess is left out of `all`.
   */
  async #guard(untouched: Untouched[]): Promise<{ all: Untouched[]; guarded: Untouched[] }> {
    const given = untouched.filter(({ kind }) => kind !== 'default')
    const misread = new Map<Untouched, Untouched>()
    const suspects = ofKind(untouched, 'default').filter((one) => !this.#survives(one))
    if (suspects.length > 0) {
      const reading = await this.#readWith(given)
      const input = reading instanceof VltavaError ? this.#inputWith(untouched) : reading.input
      const changes = await this.#changesOfOwnOutput()
      const isSuspect = (one: Untouched): boolean =>
        !isReadAsReturned(reading, one) &&
        (!one.isGuess || changes.some((path) => mayOverlap(path, one.path)))
      for (const [i, field] of byField(suspects.filter(isSuspect), ({ path }) => path).entries())
        for (const [n, one] of (i < PROBED_FIELDS_MAX ? await this.#toGuard(input, field) : field).entries())
          misread.set(field[n]!, one)
    }
    const all = untouched.flatMap(
      (one) => misread.get(one) ?? (one.kind === 'default' && one.isGuess ? [] : one),
    )
    return { all, guarded: [...ofKind(given, 'input'), ...misread.values()] }
  }

  /**
   * Returns the places of one field that must be guarded: none if the schema only computes the field. For a time, it looks for an input
   * that reads as that time, because a default from the clock would differ at the next read.
   */
  async #toGuard(input: unknown, field: Untouched[]): Promise<Untouched[]> {
    const probed = await readProbed(this.#codec, input, pathsOf(field))
    if (!(probed instanceof VltavaError)) return areRead(probed, field) ? field : []
    const isTime = field.every(({ returned }) => hasTime(returned))
    const found = isTime ? await withInputsOf(this.#codec, input, field) : null
    if (found === null) return field
    return field.map((one) => ({ ...one, kind: 'input', stored: valueAt(found.input, one.path) }))
  }

  async #intentOf(outputs: readonly Untouched[], guarded: readonly Untouched[]): Promise<Intent> {
    const { added, transformed } = this.#merge
    if (this.#plain instanceof VltavaError)
      return { expected: this.#result, outputs, guarded, unchecked: pathsOf([...added, ...transformed]) }
    const expected = this.#plain.output
    if (outputs.every((one) => this.#survives(one)) || (await this.#changesOfOwnOutput()).length === 0)
      return { expected, outputs: [], guarded: [], unchecked: [] }
    return { expected, outputs, guarded, unchecked: [] }
  }

  /** A doubt is a warning for the user that the stored result may not be what they meant. Each kind names one place. */
  #doubtsOf(reading: Reading, kept: readonly Untouched[], wanted: readonly Untouched[]): Doubts {
    const isKept = isWithin(pathsOf(kept))
    const dropped = wanted.filter(({ path }) => !isKept(path))
    const changed = this.#merge.transformed.find(
      ({ path, isCollection }) => isCollection || !isSameAt(path, reading.output, this.#result),
    )
    const isGenerated = isWithin(reading.generated)
    // A Date that was parsed from text is the same for every schema, but a fallback is not.
    const isSupplied = ({ kind, returned }: Untouched): boolean =>
      kind === 'default' || (kind === 'input' && typeof returned !== 'object' && returned !== undefined)
    const mayBeChosen = (one: Untouched): boolean =>
      this.#survives(one) || (one.kind === 'default' && one.isGuess)
    return {
      lost: this.#merge.possibleCopy,
      dropped: ofKind(dropped, 'unknown')[0]?.path,
      kept: ofKind(kept, 'unknown').find(({ isGuess }) => isGuess)?.path,
      guessed: ofKind(kept, 'input').find(({ isGuess, stored }) => isGuess && !(stored instanceof JsonNumber))
        ?.path,
      supplied: kept.find((one) => isSupplied(one) && mayBeChosen(one) && !isGenerated(one.path))?.path,
      transformed: (ofKind(dropped, 'input')[0] ?? changed)?.path,
    }
  }

  /**
   * Returns the untouched places without the guessed inputs that do not help. A place `isGuess` if it is not certain that the function left
   * it alone, as when its input is taken from a removed object that had the same output. A guess helps if readers do not get the returned
   * value without it, and it does not give them another value.
   */
  async #withoutNeedlessGuesses(): Promise<Untouched[]> {
    const { untouched } = this.#merge
    const isCertain = ({ kind, isGuess }: Untouched): boolean => kind !== 'input' || !isGuess
    if (untouched.every(isCertain)) return untouched
    const guessed = await this.#readWith(untouched)
    const unguessed = await this.#readWith(untouched.filter(isCertain))
    const isNeeded = (one: Untouched): boolean =>
      one.stored instanceof JsonNumber ||
      (!isReadAsReturned(unguessed, one) &&
        (guessed instanceof VltavaError || isReadAsReturned(guessed, one)))
    return untouched.filter((one) => isCertain(one) || isNeeded(one))
  }

  /** Whether the function's result, stored as it is, would keep this part. */
  #survives(one: Untouched): boolean {
    return !(one.stored instanceof JsonNumber) && isReadAsReturned(this.#plain, one)
  }

  async #readWith(kept: readonly Untouched[]): Promise<Attempt> {
    return kept.length === 0 ? this.#plain : await tryReading(this.#codec, this.#inputWith(kept))
  }

  #inputWith(kept: readonly Untouched[]): unknown {
    const edits = kept.map(({ path, stored }) => [path, stored] as const)
    return withValues(this.#result, edits)
  }

  /**
   * Returns the paths at which the schema changes its own output when it gets that as input. Only these can be transformed twice. A value
   * that the schema merely moves, as by sorting, is not among them.
   */
  async #changesOfOwnOutput(): Promise<Path[]> {
    const first = await tryReading(this.#codec, this.#stored)
    const second = first instanceof VltavaError ? first : await tryReading(this.#codec, first.output)
    return second instanceof VltavaError ? [[]] : differences(second.input, second.output)
  }

  /**
   * Returns the unknown fields that the schema really ignores. A field that it reads, as in a renaming, has reached the function in another
   * form, and must not be put back.
   * @returns null if the two kinds cannot be told apart
   */
  async #unreadOf(unknown: readonly Untouched[]): Promise<Untouched[] | null> {
    const stored = this.#stored
    const whole = await tryReading(this.#codec, stored)
    if (whole instanceof VltavaError || unknown.length > PROBED_FIELDS_MAX) return null
    const isGenerated = isWithin(whole.unstable)
    const unread: Untouched[] = []
    for (const one of unknown) {
      // The function or the schema may have moved the object, so the path need not be that of the stored value.
      if (one.path.some((step) => typeof step === 'number') || valueAt(stored, one.path) !== one.stored)
        return null
      const without = await tryReading(this.#codec, withValues(stored, [[one.path, undefined]]))
      if (!(without instanceof VltavaError) && differences(whole.output, without.output).every(isGenerated))
        unread.push(one)
    }
    return unread
  }
}

/**
 * Whether a candidate may be stored: no guarded place is transformed twice, and readers get the expected value. Places that read as the
 * function returned them may differ from it, and so may values that the schema generates, such as the current time.
 */
function isAsIntended(
  reading: Reading,
  { expected, outputs, guarded, unchecked }: Intent,
  kept: readonly Untouched[],
): boolean {
  const intact = new Set(outputs.filter((one) => isReadAsReturned(reading, one)))
  const isKept = isWithin(pathsOf(kept))
  // A kept input may read differently if the schema computes it from a changed field.
  if (guarded.some((one) => !isKept(one.path) && !intact.has(one))) return false
  const isExempt = isWithin([...pathsOf([...intact]), ...unchecked])
  // A generated default may differ from that of another reading, but not from one that the function has seen.
  const isGenerated = isWithin(reading.generated)
  const wasSeen = isWithin(
    pathsOf(kept.filter(({ kind, returned }) => kind === 'default' || Array.isArray(returned))),
  )
  return differences(reading.output, expected).every(
    (path) =>
      isExempt(path) || (isGenerated(path) && !wasSeen(path) && valueAt(expected, path) !== undefined),
  )
}

function pathsOf(parts: readonly { readonly path: Path }[]): Path[] {
  return parts.map(({ path }) => path)
}

function isReadAsReturned(reading: Attempt, one: Untouched): boolean {
  return areRead(reading, [one])
}

/** Whether one path may be inside the other. Only the last names count, because an item may have moved to another array. */
function mayOverlap(a: Path, b: Path): boolean {
  const mayContain = (outer: Path, inner: Path): boolean => {
    const name = outer.findLast((step) => typeof step === 'string')
    return name === undefined || inner.includes(name)
  }
  return mayContain(a, b) || mayContain(b, a)
}

function ofKind(all: readonly Untouched[], wanted: Untouched['kind']): Untouched[] {
  return all.filter(({ kind }) => kind === wanted)
}
