import { NODE_SETTINGS } from '../core/metadata/settings/node-settings.ts'
import type { NodeId } from '../model/ids.ts'
import { type ConfigSources, invalidSettingError, resolveValue } from './config-sources.ts'

const SETTING = 'node.id.from.hostname'

/**
 * Returns the ordinal at the end of the host name's first label. The hyphen before it is required, because the random host name
 * of a Docker container often ends in digits.
 */
export function nodeIdFromHostname(hostname: string, sources: ConfigSources): NodeId {
  const source = resolveValue(SETTING, sources)?.source ?? SETTING
  const explicit = resolveValue('node.id', sources)
  if (explicit !== null)
    throw invalidSettingError(source, `conflicts with ${explicit.source}; remove one of the two`)
  const ordinal = Number(/^[^.]*-(\d+)(?:\.|$)/.exec(hostname)?.[1])
  if (ordinal <= NODE_SETTINGS['node.id'].max) return ordinal
  throw invalidSettingError(
    source,
    `the host name ${JSON.stringify(hostname)} does not end in a hyphen and a node id, as vltava-2 does; rename the host, or set node.id instead`,
  )
}
