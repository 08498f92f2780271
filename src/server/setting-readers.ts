// Parses the text settings that have a syntax of their own, such as lists, addresses and the voters. Each reader returns canonical text, or
// the problem with the value. A setting's `form` in the table of node settings selects its reader.
import { splitList } from '../base/text-list.ts'
import type { TextSetting } from '../core/metadata/settings/node-settings.ts'
import { parseServerAddress, withoutBrackets } from '../io/net/server-address.ts'
import { parseOrigin } from '../io/net/web-origin.ts'
import { readStoreUrl } from '../io/object-storage/store/store-url.ts'
import { INT32_MAX } from '../model/id-schemas.ts'
import type { NodeId } from '../model/ids.ts'
import {
  ADVERTISED_HOSTS,
  ADVERTISED_URLS,
  advertisedUrlProblem,
  BIND_ADDRESSES,
  PROTOCOL_MAP,
  readEntries,
  readListenerName,
} from './listeners/listener-syntax.ts'

type ParseResult = { readonly text: string } | { readonly problem: string }

type SettingReader = (text: string) => ParseResult

export interface PeerAddress {
  readonly nodeId: NodeId
  readonly url: string
}

/** Parses a list, address or name setting into canonical text. Without a `form`, the text is unchanged. */
export function readSetting(form: TextSetting['form'], text: string): ParseResult {
  return form === undefined ? { text } : READERS[form](text)
}

const readUrl: SettingReader = (text) => {
  const url = parseServerAddress(text.trim())
  if (url === null) return { problem: `${JSON.stringify(text)} is no address with a port from 1 to 65535` }
  const problem = advertisedUrlProblem(url)
  return problem === null ? { text: url } : { problem: `${JSON.stringify(text)} ${problem}` }
}

/** Entries are `id@host:port`, or `id@` and a URL, which may have a path. */
const readVoters: SettingReader = (text) => {
  const peers: PeerAddress[] = []
  for (const entry of splitList(text)) {
    const peer = parsePeer(entry)
    if (peer === null) {
      const problem = `${JSON.stringify(entry)} is no id@host:port with a port from 1 to 65535 (an IPv6 address in brackets)`
      return { problem }
    }
    const urlProblem = advertisedUrlProblem(peer.url)
    if (urlProblem !== null) return { problem: `${JSON.stringify(entry)} ${urlProblem}` }
    if (peers.some(({ nodeId }) => nodeId === peer.nodeId)) {
      return { problem: `names a node id twice in ${JSON.stringify(text)}` }
    }
    peers.push(peer)
  }
  return {
    text: peers.map(({ nodeId, url }) => `${nodeId}@${url.replace(/^ws:\/\/(?=[^/]+$)/, '')}`).join(','),
  }
}

/** The voter list must already be validated. */
export function parseVoters(text: string): readonly PeerAddress[] {
  return splitList(text).map((entry) => parsePeer(entry)!)
}

const readOrigins: SettingReader = (text) => {
  const origins = new Set<string>()
  for (const entry of splitList(text)) {
    const origin = parseOrigin(entry)
    if (origin === null) {
      return {
        problem: `${JSON.stringify(entry)} is no origin such as https://console.example.com: the scheme, the host, and its port if it has one`,
      }
    }
    origins.add(origin)
  }
  return { text: [...origins].join(',') }
}

/** The problem does not quote the text, which may contain credentials. */
const readEndpoint: SettingReader = (text) => {
  const url = /^https?:\/\/[^@?#]+$/i.test(text.trim()) && URL.canParse(text) ? new URL(text) : null
  if (url !== null) return { text: url.href.replace(/\/+$/, '') }
  return {
    problem:
      'must be an http or https URL without credentials or a query, such as https://minio.example.com:9000',
  }
}

const READERS: Readonly<Record<NonNullable<TextSetting['form']>, SettingReader>> = {
  name: (text) => ({ text: text.trim().toLowerCase() }),
  names: (text) => ({ text: splitList(text.toLowerCase()).join(',') }),
  host: (text) => ({ text: withoutBrackets(text.trim()) }),
  url: readUrl,
  'store-url': (text) => {
    const read = readStoreUrl(text)
    return 'problem' in read ? read : { text: read.url }
  },
  endpoint: readEndpoint,
  voters: readVoters,
  origins: readOrigins,
  mechanisms: (text) => ({ text: splitList(text.toUpperCase()).join(',') }),
  principals: (text) => ({ text: splitAtSeparator(text, ';').join(';') }),
  claims: (text) => ({ text: splitAtSeparator(text, ',').join(',') }),
  listeners: (text) => readEntries(BIND_ADDRESSES, text),
  'listener-name': readListenerName,
  'advertised-urls': (text) => readEntries(ADVERTISED_URLS, text),
  'advertised-hosts': (text) => readEntries(ADVERTISED_HOSTS, text),
  'security-protocols': (text) => readEntries(PROTOCOL_MAP, text),
}

/** Splits at the separator and at line breaks, for entries that may contain spaces, such as certificate subjects. */
function splitAtSeparator(text: string, separator: string): readonly string[] {
  return text
    .split(/[\r\n]/)
    .flatMap((line) => line.split(separator))
    .map((entry) => entry.trim())
    .filter((entry) => entry !== '')
}

/** Parses an origin list that was already validated, into the form that browsers send. */
export function parseOrigins(text: string): readonly string[] {
  return splitList(text).map((entry) => parseOrigin(entry)!)
}

function parsePeer(entry: string): PeerAddress | null {
  const [, id, address] = /^(\d{1,10})@(.+)$/.exec(entry) ?? []
  const url = address === undefined ? null : parseServerAddress(address)
  if (url === null || Number(id) > INT32_MAX) return null
  return { nodeId: Number(id), url }
}
