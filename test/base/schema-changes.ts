// Fields, variants and enum values are encoded by position. A round trip within one release therefore passes after any change of
// their order, and only a comparison with the released schema shows the break.
import type { SchemaDoc } from '../../src/base/schema.ts'

/** The reasons why `now` would refuse or misread what `released` has written. A rename in place is none. */
export function* breakingChanges(released: SchemaDoc, now: SchemaDoc, path: string): Iterable<string> {
  const [before, after] = [released.shape, now.shape]
  if (after?.kind === 'nullable') {
    const inner = before?.kind === 'nullable' ? before.inner.describe() : released
    yield* breakingChanges(inner, after.inner.describe(), path)
    return
  }
  if (!coversType(released, now)) {
    yield `${path}: was ${released.type}, is ${now.type}`
    return
  }
  const [releasedNames, names] = [positionNames(released), positionNames(now)]
  for (const [i, name] of releasedNames.entries()) {
    if (names.includes(name) && names[i] !== name) yield `${path}.${name}: moved; only append`
    else if (i >= names.length) yield `${path}.${name}: removed`
    else if (released.fields)
      yield* breakingChanges(released.fields[i]!.doc, now.fields![i]!.doc, `${path}.${name}`)
  }
  if (before?.kind !== 'struct' || after?.kind !== 'struct') return
  const releasedFields = Object.values(before.fields)
  for (const [i, [name, { fallback }]] of Object.entries(after.fields).entries()) {
    const mayBeAbsent = i >= releasedFields.length || releasedFields[i]!.fallback !== undefined
    if (mayBeAbsent && fallback === undefined) yield `${path}.${name}: needs a fallback`
  }
}

function coversType(released: SchemaDoc, now: SchemaDoc): boolean {
  const [before, after] = [released.shape, now.shape]
  if (before === undefined || after === undefined) return released.type === now.type
  if ('min' in before && 'min' in after && after.min > before.min) return false
  if ('max' in before && 'max' in after && after.max < before.max) return false
  return before.kind === after.kind
}

function positionNames({ shape, fields = [] }: SchemaDoc): readonly string[] {
  return shape?.kind === 'oneOf' ? shape.names : fields.map(({ name }) => name)
}
