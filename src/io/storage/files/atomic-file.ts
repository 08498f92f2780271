// Small files that are replaced as a whole: after a crash at any point they hold the old or the new content.
//
//   {"crc32c":"9a8b7c6d","format":"leader-epochs","version":1,"data":...}
//
// One JSON document on one line, readable for people. The CRC-32C, eight hex digits, covers every byte after the comma that
// follows it.
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { VltavaError } from '../../../model/errors.ts'
import { directoryOf, type FileSystem, readSmallFile, removeIfPresent, writeFully } from './file-system.ts'

export type AtomicFileContent =
  | { readonly status: 'absent' }
  /** `data` passed the checksum; the caller validates its shape. */
  | { readonly status: 'ok'; readonly data: unknown }
  /** A newer release wrote the file; it must not be overwritten. */
  | { readonly status: 'newer'; readonly version: number }
  | { readonly status: 'damaged'; readonly reason: string }

export interface FileDependencies {
  readonly fileSystem: FileSystem
  readonly cpu: ChecksumsAndCodecs
}

const CRC_FIELD_PREFIX = '{"crc32c":"'
const CRC_FIELD_SUFFIX = '",'
const CRC_DIGITS = 8
const CRC_COVERAGE_START = CRC_FIELD_PREFIX.length + CRC_DIGITS + CRC_FIELD_SUFFIX.length

/** Calls of `write` must not overlap. */
export class AtomicFile {
  readonly path: string
  readonly #fileSystem: FileSystem
  readonly #cpu: ChecksumsAndCodecs
  /** The kind of content; detects a file stored under the wrong name. */
  readonly #format: string
  /** The version this release writes, and the newest it reads; 1 or more. */
  readonly #version: number

  constructor({ fileSystem, cpu }: FileDependencies, path: string, format: string, version: number) {
    this.path = path
    this.#fileSystem = fileSystem
    this.#cpu = cpu
    this.#format = format
    this.#version = version
  }

  async read(): Promise<AtomicFileContent> {
    const bytes = await readSmallFile(this.#fileSystem, this.path)
    return bytes === null ? { status: 'absent' } : this.#parse(bytes)
  }

  /**
   * Replaces the content durably. After an error the file holds either the old or the new content.
   * @param data a JSON value.
   */
  async write(data: unknown): Promise<void> {
    const fileSystem = this.#fileSystem
    const temporary = `${this.path}.tmp`
    const content = this.#serialize(data)
    const handle = await fileSystem.open(temporary, 'create')
    try {
      await writeFully(handle, [content], 0)
      // A crash may have left a longer temporary file under this name.
      if ((await handle.size()) > content.length) await handle.truncate(content.length)
      await handle.sync()
      await fileSystem.rename(temporary, this.path)
      // Sync the directory before closing the file, so that the FilePool can reclaim this descriptor if none is left.
      await fileSystem.syncDirectory(directoryOf(this.path))
    } finally {
      await handle.close()
    }
  }

  /** Removes the file durably. If it is already gone, this still makes the earlier removal durable. */
  async remove(): Promise<void> {
    await removeIfPresent(this.#fileSystem, this.path)
    await this.#fileSystem.syncDirectory(directoryOf(this.path))
  }

  /** The error to throw when `read` returns the status `newer`: a newer release wrote the file. */
  unsupportedVersionError(version: number): VltavaError {
    return new VltavaError(
      'UNSUPPORTED_VERSION',
      `${this.path} has format version ${version}; this release reads up to ${this.#version}. ` +
        'Start the release that wrote it or a later one.',
    )
  }

  #serialize(data: unknown): Uint8Array {
    const cpu = this.#cpu
    const document = JSON.stringify({ format: this.#format, version: this.#version, data })
    const covered = `${document.slice(1)}\n`
    const crc = cpu.crc32c(cpu.encodeUtf8(covered))
    return cpu.encodeUtf8(`${CRC_FIELD_PREFIX}${toHex(crc)}${CRC_FIELD_SUFFIX}${covered}`)
  }

  #parse(bytes: Uint8Array): AtomicFileContent {
    if (bytes.length <= CRC_COVERAGE_START) return corruptFileContent(`it has ${bytes.length} bytes`)
    const crc = toHex(this.#cpu.crc32c(bytes.subarray(CRC_COVERAGE_START)))
    const json = this.#cpu.decodeUtf8(bytes)
    if (!json.startsWith(`${CRC_FIELD_PREFIX}${crc}${CRC_FIELD_SUFFIX}`))
      return corruptFileContent('its checksum is wrong')
    const document: unknown = JSON.parse(json)
    if (!isObject(document)) return corruptFileContent('it is no object')
    const { format, version, data } = document
    if (format !== this.#format || typeof version !== 'number')
      return corruptFileContent(`it is no ${this.#format}`)
    return version > this.#version ? { status: 'newer', version } : { status: 'ok', data }
  }
}

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

export function isNonNegativeInteger(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0
}

function corruptFileContent(reason: string): AtomicFileContent {
  return { status: 'damaged', reason }
}

function toHex(crc: number): string {
  return crc.toString(16).padStart(CRC_DIGITS, '0')
}
