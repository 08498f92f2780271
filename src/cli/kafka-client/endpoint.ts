// Where a Kafka listener is and how `vltava migrate` authenticates there, from command-line options and a Java client.properties. The
// result serves both this process and MirrorMaker, which needs the same settings as Java properties. Error messages never quote a value of
// the properties file, because it holds secrets.
import { createPrivateKey } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { type ConnectionOptions, createSecureContext, type SecureContextOptions } from 'node:tls'
import { splitList } from '../../base/parsing.ts'
import { decodeText } from '../../base/unicode.ts'
import { secureContextOptions } from '../../io/net/node/tls-credentials.ts'
import type { TlsCredentials } from '../../io/net/tls.ts'
import { type KafkaAddress, parseKafkaAddress } from '../../model/broker-addresses.ts'
import { PEM_FILE_MAX_BYTES } from '../../model/limits.ts'
import { SCRAM_MECHANISMS } from '../../model/users.ts'
import { expandHome } from '../terminal/secret-file.ts'
import { UsageError } from '../terminal/terminal.ts'
import { parseChoice } from '../terminal/text-options.ts'
import { decodeProperties, parseProperties } from './java-properties.ts'

export const SASL_MECHANISMS = ['PLAIN', ...SCRAM_MECHANISMS, 'OAUTHBEARER'] as const
type SaslMechanism = (typeof SASL_MECHANISMS)[number]

export type Sasl =
  | {
      readonly mechanism: Exclude<SaslMechanism, 'OAUTHBEARER'>
      readonly user: string
      readonly password: string
    }
  | { readonly mechanism: 'OAUTHBEARER'; readonly token: () => Promise<string> }

/** What error messages call the cluster and its options. */
export interface EndpointNames {
  readonly cluster: string
  readonly bootstrap: string
  readonly config: string
  readonly ca: string
  readonly cert: string
  readonly user: string
  readonly tokenFile: string
}

export interface Endpoint {
  readonly names: EndpointNames
  readonly bootstrap: readonly KafkaAddress[]
  readonly tls: ConnectionOptions | null
  readonly sasl: Sasl | null
  /** The same security settings for a Java client. */
  readonly javaProperties: ReadonlyMap<string, string>
}

/** The values of the options. Each overrides what the file says. */
export interface EndpointOptions {
  readonly bootstrap?: string | undefined
  readonly configFile?: string | undefined
  readonly tls?: TlsCredentials | undefined
  readonly mechanism?: string | undefined
  readonly login?: { readonly user: string; readonly password: string } | undefined
  readonly token?: { readonly path: string; readonly read: () => Promise<string> } | undefined
}

type Properties = Map<string, string>

const SECURITY_PROTOCOLS = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'] as const
const JAVA_SECURITY = 'org.apache.kafka.common.security'
const PEM_START = '-----BEGIN'

export function resolveEndpoint(options: EndpointOptions, names: EndpointNames): Endpoint {
  const file =
    options.configFile === undefined ? new Map<string, string>() : readConfig(options.configFile, names)
  const java: Properties = new Map([...file].filter(([key]) => /^(ssl|sasl|security)\./.test(key)))
  const protocol = parseChoice(
    java.get('security.protocol') ?? 'PLAINTEXT',
    SECURITY_PROTOCOLS,
    `${names.config}: security.protocol`,
  )
  const hasTls = options.tls !== undefined || protocol.endsWith('SSL')
  const hasSasl =
    (options.login ?? options.token ?? options.mechanism) !== undefined || protocol.startsWith('SASL')
  // `SECURITY_PROTOCOLS` is ordered so that TLS adds 1 to the index, and SASL 2.
  java.set('security.protocol', SECURITY_PROTOCOLS[Number(hasTls) + 2 * Number(hasSasl)]!)
  return {
    names,
    bootstrap: parseBootstrap(options.bootstrap ?? file.get('bootstrap.servers') ?? '', names.bootstrap),
    tls: hasTls ? resolveTls(options.tls ?? {}, java, names) : null,
    sasl: hasSasl ? resolveSasl(options, java, names) : null,
    javaProperties: java,
  }
}

function parseBootstrap(text: string, option: string): readonly KafkaAddress[] {
  const addresses = splitList(text).map((given) => {
    // Kafka's tools accept the name of a listener before the address, and ignore it.
    const address = given.replace(/^(?!wss?:|https?:)\w+:\/\//i, '')
    const parsed = /^(\[[\da-f:.]+\]|[\w.-]+):\d{1,5}$/i.test(address) ? parseKafkaAddress(address) : null
    if (parsed !== null && parsed.port >= 1 && parsed.port <= 65_535) return parsed
    const got = given.includes('@') ? 'an address with credentials' : JSON.stringify(given)
    throw new UsageError(`${option}: must be host:port of a Kafka listener, got ${got}`)
  })
  if (addresses.length > 0) return addresses
  throw new UsageError(`${option}: give the bootstrap servers as host:port, comma-separated`)
}

function readConfig(path: string, names: EndpointNames): Properties {
  const entries = [...parseProperties(decodeProperties(readSmallFile(path, names.config)), names.config)]
  const indirect = entries.find(([key, value]) => /^(ssl|sasl)\./.test(key) && /\$\{\w+:[^}]+\}/.test(value))
  if (indirect !== undefined)
    throw new UsageError(
      `${names.config}: ${indirect[0]} refers to a config provider; put the value itself there`,
    )
  // Kafka trims every value, and paths must stay valid wherever MirrorMaker is started.
  return new Map(
    entries.map(([key, value]) => [
      key,
      key.endsWith('store.location') && value.trim() !== '' ? resolve(value.trim()) : value.trim(),
    ]),
  )
}

function readSmallFile(path: string, option: string): Buffer {
  let problem = `is no file of at most ${PEM_FILE_MAX_BYTES} bytes`
  try {
    const found = statSync(expandHome(path))
    if ((found.isFile() || found.isFIFO()) && found.size <= PEM_FILE_MAX_BYTES)
      return readFileSync(expandHome(path))
  } catch (error) {
    problem = `cannot be read (${(error as NodeJS.ErrnoException).code})`
  }
  throw new UsageError(`${option}: ${path} ${problem}`)
}

/**
 * Returns Node's TLS options. It also adds the given CA and certificate to the Java properties, unless those name a truststore or keystore
 * of their own, which may be in a format that only Java reads.
 */
function resolveTls(given: TlsCredentials, java: Properties, names: EndpointNames): ConnectionOptions {
  const ca = given.ca ?? readTruststore(java, names)
  const identity = given.cert === undefined ? readKeystore(java, names) : {}
  if (given.ca !== undefined && !java.get('ssl.truststore.location')) {
    java.set('ssl.truststore.type', 'PEM').set('ssl.truststore.certificates', given.ca)
  }
  if (given.cert !== undefined && given.key !== undefined && !java.get('ssl.keystore.location')) {
    const pkcs8 = createPrivateKey(given.key).export({ type: 'pkcs8', format: 'pem' })
    java.set('ssl.keystore.type', 'PEM').set('ssl.keystore.certificate.chain', given.cert)
    java.set('ssl.keystore.key', String(pkcs8)).delete('ssl.key.password')
  }
  try {
    return {
      secureContext: createSecureContext({ ...secureContextOptions({ ...given, ca }), ...identity }),
      rejectUnauthorized: true,
      ...(given.servername ? { servername: given.servername } : {}),
    }
  } catch (error) {
    throw new UsageError(
      `${names.config}: the keystore cannot be opened (${(error as Error).message}). Check its password. ` +
        `For a JKS keystore, also give the certificate and its key as PEM files with ${names.cert}.`,
    )
  }
}

function readTruststore(java: Properties, names: EndpointNames): string | undefined {
  const path = java.get('ssl.truststore.location')
  if (!path) return withLineBreaks(java.get('ssl.truststore.certificates'))
  const text = decodeText(readSmallFile(path, `${names.config}: ssl.truststore.location`))
  if (text.includes(PEM_START)) return text
  throw new UsageError(
    `${names.config}: only Java reads a JKS or PKCS12 truststore. Export it with ` +
      `"keytool -list -rfc -keystore TRUSTSTORE > ca.pem", and add ${names.ca} ca.pem.`,
  )
}

function readKeystore(java: Properties, names: EndpointNames): SecureContextOptions {
  const path = java.get('ssl.keystore.location')
  const passphrase = java.get('ssl.key.password') ?? ''
  if (!path) {
    const key = withLineBreaks(java.get('ssl.keystore.key'))
    const cert = withLineBreaks(java.get('ssl.keystore.certificate.chain'))
    return key === undefined ? {} : { key, cert, passphrase }
  }
  const bytes = readSmallFile(path, `${names.config}: ssl.keystore.location`)
  if (bytes.includes(PEM_START)) return { key: bytes, cert: bytes, passphrase }
  return { pfx: bytes, passphrase: java.get('ssl.keystore.password') ?? passphrase }
}

/** PEM text in a properties file is usually continued with backslashes, which removes the line breaks that OpenSSL needs. */
function withLineBreaks(pem: string | undefined): string | undefined {
  if (!pem) return undefined
  const blocks = [...pem.matchAll(/(-----BEGIN [A-Z ]+-----)([^-]*)(-----END [A-Z ]+-----)/g)]
  const wrap = (body: string): string => body.replace(/\s/g, '').replace(/.{1,64}/g, '$&\n')
  return blocks.map(([, begin, body, end]) => `${begin}\n${wrap(body!)}${end}\n`).join('')
}

/** Returns the login for this process, and writes the same login into the Java properties where the options give one. */
function resolveSasl(options: EndpointOptions, java: Properties, names: EndpointNames): Sasl {
  const { login, token } = options
  const fallback = token === undefined ? 'SCRAM-SHA-256' : 'OAUTHBEARER'
  const named = options.mechanism ?? java.get('sasl.mechanism') ?? fallback
  const mechanism = parseChoice(named, SASL_MECHANISMS, `the SASL mechanism of ${names.cluster}`)
  java.set('sasl.mechanism', mechanism)
  if (mechanism === 'OAUTHBEARER') {
    if (token === undefined) throw new UsageError(`OAUTHBEARER needs a token: give ${names.tokenFile}`)
    if (!java.has('sasl.jaas.config')) {
      java.set('sasl.jaas.config', `${JAVA_SECURITY}.oauthbearer.OAuthBearerLoginModule required;`)
      java.set(
        'sasl.login.callback.handler.class',
        `${JAVA_SECURITY}.oauthbearer.OAuthBearerLoginCallbackHandler`,
      )
      java.set('sasl.oauthbearer.token.endpoint.url', `file:${resolve(token.path)}`)
    }
    return { mechanism, token: token.read }
  }
  if (login !== undefined) {
    const module = mechanism === 'PLAIN' ? 'plain.PlainLoginModule' : 'scram.ScramLoginModule'
    const values = `username=${jaasQuote(login.user)} password=${jaasQuote(login.password)}`
    java.set('sasl.jaas.config', `${JAVA_SECURITY}.${module} required ${values};`)
    return { ...login, mechanism }
  }
  const { username: user, password } = jaasOptions(java.get('sasl.jaas.config') ?? '')
  if (user && password) return { mechanism, user, password }
  throw new UsageError(
    `${mechanism} needs a user and a password: give ${names.user}, or sasl.jaas.config in ${names.config}`,
  )
}

function jaasQuote(text: string): string {
  return `"${text.replace(/["\\]/g, '\\$&')}"`
}

function jaasOptions(config: string): Readonly<Record<string, string | undefined>> {
  const pairs = config.matchAll(/(\w+)\s*=\s*(?:"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|([^\s;]+))/g)
  return Object.fromEntries(
    [...pairs].map(([, key, double, single, bare]) => [
      key,
      bare ?? (double ?? single!).replace(/\\(.)/g, '$1'),
    ]),
  )
}
