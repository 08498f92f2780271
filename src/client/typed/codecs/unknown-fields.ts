// Warns when a sent value has fields that its schema does not name.
// A record stores the value as it was sent. Users of Zod expect such fields to be stripped, and readers with the schema never see them. So
// a password that was stored by accident would otherwise go unnoticed.
import type { TopicWarnings } from '../../common/topic-warnings.ts'
import { definitionOf } from './codec-definition.ts'
import { probeLosses, valueAt } from './loss-probe.ts'
import { describePath, type StandardSchema, withSchema } from './standard-schema.ts'
import type { TopicFormat } from './topic-codecs.ts'
import type { Path } from './value-paths.ts'

const WARNING = 'unknown-fields-stored'
/** The most field names to examine. Each can cost one more validation, and a record can have any number of different fields. */
const NAMES_MAX = 64
const FIELDS_IN_MESSAGE_MAX = 5

/** Makes the codec of values warn once if it stores fields that its schema ignores. */
export function withUnknownFieldWarning(topicFormat: TopicFormat, warnings: TopicWarnings): TopicFormat {
  const { topic, value } = topicFormat
  const { format, schema } = definitionOf(value) ?? {}
  if (format === undefined || schema === undefined || !warnings.isDue(WARNING, topic)) return topicFormat
  const examined = new Set<string>()
  const warn = (unknown: readonly Path[]): void => {
    if (unknown.length > 0) warnings.warn(WARNING, topic, describeFields(unknown))
  }
  const onValid = (input: unknown, output: unknown, encoded: string | Uint8Array): void => {
    if (examined.size >= NAMES_MAX) return
    // The value is valid, so neither a getter of the output nor the schema's second run may fail the send.
    try {
      const dropped = findDropped(input, output, examined)
      if (dropped !== null && warnings.isDue(WARNING, topic))
        findIgnored(schema, format.parse(encoded), dropped).then(warn, () => {})
    } catch {}
  }
  return { ...topicFormat, value: { ...value, ...withSchema(format, schema, onValid) } }
}

export function withoutUnknownFieldWarning(topicFormat: TopicFormat): TopicFormat {
  const definition = definitionOf(topicFormat.value)
  if (definition?.schema === undefined) return topicFormat
  return { ...topicFormat, value: withSchema(definition.format, definition.schema) }
}

/**
 * Finds the fields of the input that the output lacks, apart from those whose names are in `examined`, and adds their names there.
 * It runs for every record, so it allocates nothing if there is no such field.
 */
function findDropped(input: unknown, output: unknown, examined: Set<string>): Path[] | null {
  if (input === output || typeof input !== 'object' || input === null || ArrayBuffer.isView(input))
    return null
  const kept = Object(output) as Readonly<Record<string | number, unknown>>
  let dropped: Path[] | null = null
  if (Array.isArray(input)) {
    for (let i = 0; i < input.length; i++)
      dropped = withPaths(dropped, i, findDropped(input[i], kept[i], examined))
    return dropped
  }
  for (const name in input) {
    const field = (input as typeof kept)[name]
    if (field === kept[name]) continue
    // A function is an inherited method such as valueOf, not the field.
    if (kept[name] !== undefined && typeof kept[name] !== 'function')
      dropped = withPaths(dropped, name, findDropped(field, kept[name], examined))
    else if (examined.size < NAMES_MAX && !examined.has(name)) {
      examined.add(name)
      dropped = withPaths(dropped, name, [[]])
    }
  }
  return dropped
}

function withPaths(paths: Path[] | null, key: string | number, inner: Path[] | null): Path[] | null {
  return inner === null ? paths : [...(paths ?? []), ...inner.map((path) => [key, ...path])]
}

/** A transform can rename a field that the schema names. So a dropped field is unknown only if the schema never reads it. */
async function findIgnored(
  schema: StandardSchema,
  copy: unknown,
  dropped: readonly Path[],
): Promise<readonly Path[]> {
  // `probeLosses` puts a getter on the field in `copy`. After the schema has run on the copy, `findRead` tells whether it has read the
  // field.
  const probes = dropped
    .filter((path) => valueAt(copy, path) !== undefined)
    .map((path) => ({ path, findRead: probeLosses(copy, [{ kind: 'contents', message: '', path }]) }))
  const result = await schema['~standard'].validate(copy)
  if (result.issues !== undefined) return []
  return probes.filter(({ findRead }) => findRead(result.value) === undefined).map(({ path }) => path)
}

function describeFields(paths: readonly Path[]): string {
  const names = paths.slice(0, FIELDS_IN_MESSAGE_MAX).map(describePath)
  if (paths.length > names.length) names.push(`and ${paths.length - names.length} more`)
  return `A value has fields that the schema does not name: ${names.join(', ')}. They are stored, although readers with this schema do not see them. To leave them out, remove them before you send the value. To refuse them, use a strict schema such as z.strictObject. If they are meant to be stored, use a loose one such as z.looseObject.`
}
