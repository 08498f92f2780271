import {
  CLIENT_OPTIONS,
  type ClientSettings,
  type ResolvedClientSettings,
  WRITER_OPTIONS,
} from '../../src/client/common/client-options.ts'
import { resolveOptions } from '../../src/client/common/options.ts'

export function resolveClientSettings(options: ClientSettings): ResolvedClientSettings {
  return resolveOptions({ ...CLIENT_OPTIONS, ...WRITER_OPTIONS }, options, 'client')
}
