import {
  CLIENT_OPTIONS,
  type ResolvedClientSettings,
  WRITER_OPTIONS,
} from '../../src/client/common/client-options.ts'
import { type OptionsInput, resolveOptions } from '../../src/client/common/options.ts'

export type ClientSettings = OptionsInput<typeof CLIENT_OPTIONS & typeof WRITER_OPTIONS>

export function resolveClientSettings(options: ClientSettings): ResolvedClientSettings {
  return resolveOptions({ ...CLIENT_OPTIONS, ...WRITER_OPTIONS }, options, 'client')
}
