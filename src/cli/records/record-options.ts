// What the command lines of `produce`, `consume` and `get` share: spellings of other tools, and consistency tokens. Such a token names the
// offsets of some writes, so that a later read can wait until its replica has them (read-your-writes).

import { parseToken } from '../../client/common/token.ts'
import { toVltavaError } from '../../model/errors.ts'
import { parseProperties, type Spellings, type Translate } from '../terminal/spellings.ts'
import { UsageError } from '../terminal/terminal.ts'

/**
 * Translates the --property options of Kafka's console tools into --key-separator. There, `key.separator` applies only if the property that
 * `keySwitch` names is true, and its default is a tab. Any other property is refused with the advice `otherwise`.
 */
export function keyProperties(keySwitch: string, otherwise: string): Translate {
  return (pairs) => {
    const properties = parseProperties(pairs)
    const other = [...properties.keys()].find((name) => name !== keySwitch && name !== 'key.separator')
    if (other !== undefined) throw new UsageError(`the property ${JSON.stringify(other)}: ${otherwise}`)
    if (properties.get(keySwitch)?.trim().toLowerCase() !== 'true') return {}
    // Kafka's tools take a backslash literally, so it must be escaped for --key-separator.
    return { '--key-separator': (properties.get('key.separator') ?? '\t').replaceAll('\\', '\\\\') }
  }
}

export const NO_SCHEMAS =
  'there is no option for schemas or deserializers; the command passes on the bytes unchanged'

export const RECORD_SPELLINGS: Spellings = {
  argument: '-t, --topic <name>',
  aliases: { '-D': '--delimiter', '--broker-list': '--bootstrap' },
  ignored: ['-q', '-u'],
  refused: {
    '-L': 'use "vltava topic list" or "vltava topic describe <topic>"',
    '-Q': `use "vltava consume <topic> --partition <index> --from @<time> -c 1 -e --format '%o\\n'"`,
    '-d, -m, -E': 'there is no such option',
  },
}

export const INPUT_FORMAT_ADVICE = `there are no input formats; for '%k %v\\n' use --key-separator ' ', for JSON records --input json, and for CSV or other JSON --key-field`

export function parseTokenOption(token: string | undefined, option: string): string | undefined {
  try {
    if (token !== undefined) parseToken(token)
    return token
  } catch (error) {
    throw new UsageError(`${option}: ${toVltavaError(error).message}`)
  }
}
