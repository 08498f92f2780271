// Reads a node's YAML config file into a flat map of setting names and values, with the line of each for error messages. config.ts
// validates the names and the values.
import type { Document, LineCounter, ParsedNode, Scalar, YAMLMap } from 'yaml'
import { isNodeSetting, NODE_SETTINGS, type NodeSetting } from '../core/metadata/settings/node-settings.ts'
import { CONFIG_FILE_ENTRIES_MAX, CONFIG_FILE_MAX_BYTES } from '../model/limits.ts'
import { type ConfigSources, invalidSettingError } from './config-sources.ts'
import { cannotBeRead, readBoundedFile } from './security/input-files.ts'
import { countEntries, decodeYaml, firstSyntaxError, REPLACEMENT_CHARACTER } from './yaml-syntax.ts'

type ConfigFile = NonNullable<ConfigSources['file']>
type SettingValue = string | number

/** Reads a YAML config file, in which `log: { dir: /data }` is the same as `log.dir: /data`. Throws INVALID_CONFIG. */
export async function readConfigFile(path: string): Promise<ConfigFile> {
  let bytes: Uint8Array
  try {
    bytes = await readBoundedFile(path, CONFIG_FILE_MAX_BYTES)
  } catch (cause) {
    throw invalidSettingError(path, cannotBeRead(path, cause), cause)
  }
  // Loaded lazily: most nodes have no config file, and the parser adds 38 ms to startup.
  const yaml = await import('yaml')
  const lineCounter = new yaml.LineCounter()
  const text = decodeYaml(bytes)
  if (countEntries(text) > CONFIG_FILE_ENTRIES_MAX)
    throw invalidSettingError(
      path,
      `has more than ${CONFIG_FILE_ENTRIES_MAX} entries; check that this is the right file`,
    )
  // Disable pretty errors: they quote the line, which may contain the secret.
  const document = yaml.parseDocument(text, { lineCounter, prettyErrors: false })
  return new SettingsReader({ path, text, yaml, document, lineCounter }).read()
}

interface ParsedYaml {
  readonly path: string
  readonly text: string
  readonly yaml: typeof import('yaml')
  readonly document: Document.Parsed
  readonly lineCounter: LineCounter
}

class SettingsReader {
  readonly #parsedYaml: ParsedYaml
  readonly #values = new Map<string, SettingValue>()
  readonly #lineNumberBySetting = new Map<string, number>()

  constructor(parsedYaml: ParsedYaml) {
    this.#parsedYaml = parsedYaml
  }

  read(): ConfigFile {
    const { path, yaml, document } = this.#parsedYaml
    const error = firstSyntaxError(this.#parsedYaml)
    if (error !== null) {
      const { line, col, problem } = error
      // Do not attach the parser's error as the cause: it would be logged, and may quote the secret.
      throw invalidSettingError(`${path}, line ${line}, column ${col}`, `is not valid YAML: ${problem}`)
    }
    if (!yaml.isMap(document.contents)) {
      throw invalidSettingError(path, 'must hold names and values, such as "node.id: 1"')
    }
    this.#readMap(document.contents, '')
    return {
      path,
      values: Object.fromEntries(this.#values),
      lines: Object.fromEntries(this.#lineNumberBySetting),
    }
  }

  #readMap(map: ParsedNode, prefix: string): void {
    const { yaml, document } = this.#parsedYaml
    if (!yaml.isMap(map)) return
    for (const { key, value: given } of map.items) {
      const at = (key as ParsedNode).range[0]
      const name = prefix + this.#keyName(key)
      // Aliases to maps are not followed, because they could form a cycle.
      if (yaml.isMap(given) && !this.#isValueInBraces(name, given)) {
        this.#readMap(given, `${name}.`)
        continue
      }
      const before = this.#lineNumberBySetting.get(name)
      if (before !== undefined) {
        throw invalidSettingError(
          this.#describeLocation(at),
          `${name} is set in line ${before} already; set it once`,
        )
      }
      const value = yaml.isAlias(given) ? given.resolve(document) : given
      this.#lineNumberBySetting.set(name, this.#lineNumberAt(at))
      this.#values.set(name, this.#readValue(name, value, at))
    }
  }

  #keyName(key: unknown): string {
    return this.#parsedYaml.yaml.isScalar(key) ? scalarText(key) : String(key)
  }

  /** Detects an unquoted value in braces, which YAML parses as a map. Reporting its words as unknown keys could leak a secret. */
  #isValueInBraces(name: string, { items }: YAMLMap): boolean {
    return isNodeSetting(name) && !items.every(({ key }) => isNodeSetting(`${name}.${this.#keyName(key)}`))
  }

  #readValue(name: string, value: unknown, at: number): SettingValue {
    const { yaml } = this.#parsedYaml
    const setting: NodeSetting | undefined = isNodeSetting(name) ? NODE_SETTINGS[name] : undefined
    if (yaml.isScalar(value) && value.value === null && value.anchor !== undefined)
      throw invalidSettingError(this.#describeLocation(at), `${name} begins with &, so it needs quotes`)
    let text: SettingValue = ''
    if (yaml.isScalar(value)) text = setting?.type === 'integer' ? scalarNumber(value) : scalarText(value)
    else if (
      setting?.type === 'text' &&
      setting.isList === true &&
      yaml.isSeq(value) &&
      value.items.every(yaml.isScalar)
    ) {
      text = value.items
        .map((item) => scalarText(item as Scalar))
        .join(setting.form === 'principals' ? ';' : ',')
    } else if (value !== null) {
      throw invalidSettingError(
        this.#describeLocation(at),
        `${name} must be one value; only lists may have several`,
      )
    }
    if (typeof text === 'string' && text.includes(REPLACEMENT_CHARACTER)) {
      throw invalidSettingError(
        this.#describeLocation(at),
        `${name} has characters that are no UTF-8; save the file as UTF-8`,
      )
    }
    return text
  }

  #describeLocation(offset: number): string {
    return `${this.#parsedYaml.path}, line ${this.#lineNumberAt(offset)}`
  }

  #lineNumberAt(offset: number): number {
    return this.#parsedYaml.lineCounter.linePos(offset).line
  }
}

/** The scalar's source text, so that 0101 and yes stay strings. An unquoted null becomes the empty string. */
function scalarText(scalar: Scalar): string {
  return scalar.value === null ? '' : (scalar.source ?? '')
}

/** Accepts any YAML number, such as 1e3 or 0x10; otherwise returns the source text for the error message. */
function scalarNumber(scalar: Scalar): SettingValue {
  return typeof scalar.value === 'number' ? scalar.value : scalarText(scalar)
}
