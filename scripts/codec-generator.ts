// Turns schemas into TypeScript with one function for each struct and list, so that every property access sees one object shape.

import type { Schema, SchemaShape } from '../src/base/schema.ts'
import type { AnyApi } from '../src/formats/protocol/api.ts'

/** For each generated file: the modules in src/formats/protocol, and those of their APIs that get a codec. */
const FILES: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  record: { 'produce.ts': ['produce'], 'fetch.ts': ['fetch'] },
  replica: { 'peer/replication.ts': ['replicaFetch', 'flushNotification', 'highWatermarkNotification'] },
  group: { 'groups.ts': ['commitPositions', 'groupHeartbeat'] },
  queue: { 'queues.ts': ['shareFetch', 'shareAcknowledge'] },
  key: { 'keys.ts': ['append', 'getKeys'] },
  share: { 'peer/queues.ts': ['writeShareState'] },
  cluster: { 'peer/broker-lifecycle.ts': ['brokerHeartbeat'] },
}

type AnySchema = Schema<unknown>
type Shape<Kind> = Extract<SchemaShape, { readonly kind: Kind }>

/** The source text that handles one value. */
interface ValueCode {
  /** An expression. */
  readonly read: string
  /** Returns statements that write the given expression. */
  readonly write: (value: string) => string
}

interface GeneratedFile {
  readonly url: URL
  readonly source: string
}

export async function generateCodecs(): Promise<readonly GeneratedFile[]> {
  const files = []
  const patterns: string[] = []
  for (const [fileName, modules] of Object.entries(FILES)) {
    const file = new CodecFile(patterns)
    for (const [path, names] of Object.entries(modules)) {
      const apis: Record<string, AnyApi> = await import(
        new URL(`../src/formats/protocol/${path}`, import.meta.url).href
      )
      file.addImport(path, names)
      for (const name of names) file.addApi(name, apis[name]!)
    }
    files.push(generatedFile(fileName, file.lines(`${fileName.toUpperCase()}_CODECS`)))
  }
  return [
    ...files,
    generatedFile(
      'patterns',
      patterns.map((regex, i) => `export const PATTERN_${i} = ${regex}`),
    ),
  ]
}

function generatedFile(name: string, lines: readonly string[]): GeneratedFile {
  return {
    url: new URL(`../src/formats/protocol/wire/generated/${name}.ts`, import.meta.url),
    source: `// Generated from the schemas by \`npm run codecs\`. Do not edit.\n${lines.join('\n')}\n`,
  }
}

class CodecFile {
  readonly #imports: string[] = []
  readonly #rows: string[] = []
  readonly #declarations: string[] = []
  readonly #constantNames = new Map<string, string>()
  /** By `decode`, which a schema shares with its copies that have a fallback. */
  readonly #containerNames = new Map<unknown, string>()
  /** Shared by all files, because the reader's text cache compares patterns by identity. */
  readonly #patterns: string[]
  readonly #importedPatterns = new Set<string>()

  constructor(patterns: string[]) {
    this.#patterns = patterns
  }

  addImport(path: string, names: readonly string[]): void {
    this.#imports.push(`import { ${names.join(', ')} } from '../../${path}'`)
  }

  addApi(apiName: string, api: AnyApi): void {
    for (const side of api.oneWay ? (['request'] as const) : (['request', 'response'] as const)) {
      const schema = `${apiName}.${side}`
      const name = this.#container(
        api[side],
        capitalize(apiName) + capitalize(side),
        `Infer<typeof ${schema}>`,
      )
      this.#rows.push(`  { schema: ${schema}, write: write${name}, read: read${name} },`)
    }
  }

  lines(exportName: string): readonly string[] {
    return [
      "import type { Infer } from '../../../../base/schema.ts'",
      ...this.#imports,
      "import type { BodyCodec, MsgpackReader, MsgpackWriter } from '../body-codec.ts'",
      ...[...this.#importedPatterns].map((name) => `import { ${name} } from './patterns.ts'`),
      '',
      ...[...this.#constantNames].map(([value, name]) => `const ${name} = ${value}`),
      `export const ${exportName}: readonly BodyCodec[] = [`,
      ...this.#rows,
      ']',
      ...this.#declarations,
    ]
  }

  /** `name` names what is declared for the value, and `type` is its TypeScript type. */
  #value(schema: AnySchema, name: string, type: string): ValueCode {
    const { shape } = schema.describe()
    switch (shape?.kind) {
      case 'boolean':
        return primitive('boolean', [])
      case 'integer':
      case 'bytes':
        return primitive(shape.kind, [shape.min, shape.max])
      case 'text':
        return primitive(
          'text',
          shape.regex === undefined ? [shape.max] : [shape.max, this.#pattern(String(shape.regex))],
        )
      case 'oneOf': {
        const names = this.#constant(`${JSON.stringify(shape.names)} as const`)
        return {
          read: `${names}[reader.integer<number>(0, ${shape.names.length - 1})]!`,
          write: (value) => `writer.integer(${names}.indexOf(${value}))`,
        }
      }
      case 'nullable': {
        const inner = this.#value(shape.inner, name, type)
        return {
          read: `reader.takeNil() ? ${shape.nil} : ${inner.read}`,
          write: (value) => `if (${value} === ${shape.nil}) writer.nil()\nelse ${inner.write(value)}`,
        }
      }
      default: {
        const container = this.#container(schema, name, `NonNullable<${type}>`)
        return { read: `read${container}(reader)`, write: (value) => `write${container}(writer, ${value})` }
      }
    }
  }

  #pattern(regex: string): string {
    if (!this.#patterns.includes(regex)) this.#patterns.push(regex)
    const name = `PATTERN_${this.#patterns.indexOf(regex)}`
    this.#importedPatterns.add(name)
    return name
  }

  #constant(value: string): string {
    const name = this.#constantNames.get(value) ?? `NAMES_${this.#constantNames.size + 1}`
    this.#constantNames.set(value, name)
    return name
  }

  /** Declares the functions of a struct or list once, and returns the name in them. */
  #container(schema: AnySchema, name: string, type: string): string {
    const identity: unknown = Reflect.get(schema, 'decode')
    const known = this.#containerNames.get(identity)
    if (known !== undefined) return known
    const { shape, type: description } = schema.describe()
    if (shape?.kind !== 'struct' && shape?.kind !== 'list')
      throw new Error(
        `${name} is a ${description}, which has no generator. Add one, or take its API out of FILES.`,
      )
    this.#containerNames.set(identity, name)
    const { write, read } = shape.kind === 'struct' ? this.#struct(shape, name) : this.#list(shape, name)
    this.#declarations.push(
      `\ntype ${name} = ${type}`,
      `function write${name}(writer: MsgpackWriter, value: ${name}): void ${block(write)}`,
      `function read${name}(reader: MsgpackReader): ${name} ${block(read)}`,
    )
    return name
  }

  #list({ element, max }: Shape<'list'>, name: string): { write: string[]; read: string[] } {
    const item = this.#value(element, `${name}Item`, `${name}[number]`)
    return {
      write: [
        'writer.arrayLength(value.length)',
        `for (let i = 0; i < value.length; i++) ${block([`const item = value[i] as ${name}[number]`, item.write('item')])}`,
      ],
      read: [
        `const length = reader.arrayLength(0, ${max})`,
        'if (length === 0) return []',
        // Most lists have one item, and the first `push` to an array allocates space for 17.
        `const items: ${name}[number][] = [${item.read}]`,
        `while (items.length < length) items.push(${item.read})`,
        'return items',
      ],
    }
  }

  #struct(shape: Shape<'struct'>, name: string): { write: string[]; read: string[] } {
    const fields = Object.entries(shape.fields).map(([key, schema]) => ({
      key,
      fallback: schema.fallback,
      fallbackCode: JSON.stringify(schema.fallback?.value),
      code: this.#value(schema, name + capitalize(key), `${name}['${key}']`),
    }))
    const required = 1 + fields.findLastIndex(({ fallback }) => fallback === undefined)
    const alwaysWritten = 1 + fields.findLastIndex(({ fallback }) => fallback?.isOmitted !== true)
    const omissions = fields
      .map(({ key, fallbackCode }, i) => `if (value.${key} !== ${fallbackCode}) length = ${i + 1}`)
      .slice(alwaysWritten)
    const properties = fields.map(({ key, fallbackCode, code }, i) =>
      i < required ? `${key}: ${code.read},` : `${key}: length <= ${i} ? ${fallbackCode} : ${code.read},`,
    )
    return {
      write: [
        ...(omissions.length === 0
          ? [`writer.arrayLength(${alwaysWritten})`]
          : [`let length = ${alwaysWritten}`, ...omissions, 'writer.arrayLength(length)']),
        ...fields.map(
          ({ key, code }, i) =>
            (i < alwaysWritten ? '' : `if (length === ${i}) return\n`) + code.write(`value.${key}`),
        ),
      ],
      read: [
        `const length = reader.arrayLength(${required}, Infinity)`,
        `const value: ${name} = ${block(properties)}`,
        `if (length > ${fields.length}) reader.skip(length - ${fields.length})`,
        'return value',
      ],
    }
  }
}

function primitive(method: string, limits: readonly (number | string)[]): ValueCode {
  return { read: `reader.${method}(${limits.join(', ')})`, write: (value) => `writer.${method}(${value})` }
}

function block(statements: readonly string[]): string {
  return `{\n${statements.join('\n').replaceAll(/^/gm, '  ')}\n}`
}

function capitalize(name: string): string {
  return name[0]!.toUpperCase() + name.slice(1)
}
