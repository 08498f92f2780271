// A lenient parser for pasted and concatenated PEM. OpenSSL requires markers at the start of a line and silently stops at the
// first unreadable block, so it is only given the output of `formatPem`.

export interface PemBlock {
  /** The type in the PEM BEGIN line, such as `CERTIFICATE`. */
  readonly label: string
  /** null if a marker is missing or the text between the markers is not base64. */
  readonly der: Buffer | null
  readonly isEncrypted: boolean
}

/** Word processors replace hyphens with other dashes, and join several into one. */
const DASH = String.raw`[-\u2010-\u2015\u2212]`
const MARKER = String.raw`${DASH}{1,5}(BEGIN|END)\s+([A-Z\d][A-Z\d\s]*)${DASH}{1,5}`
const BASE64 = /^[A-Za-z\d+/]+={0,2}$/

/** Text outside the markers, such as bag attributes, is skipped. So are lines that start with `#`, even if they hold a block. */
export function parsePem(text: string): readonly PemBlock[] {
  const cleaned = text
    // Strip artifacts of UTF-16 decoded as UTF-8, byte order marks, and invisible characters copied from web pages.
    .replace(/[\0\uFFFD\p{Cf}]/gu, '')
    // Turn the escaped line breaks of PEM text from environment variables and JSON into real ones.
    .replace(/\\{1,4}[rn]/g, '\n')
    .replace(/^[ \t]*#.*$/gm, '')
  const markers = [...cleaned.matchAll(new RegExp(MARKER, 'g'))].map(
    ({ 0: whole, 1: kind, 2: label, index }) => ({
      isBegin: kind === 'BEGIN',
      label: label!.trim().replace(/\s+/g, ' '),
      start: index,
      end: index + whole.length,
    }),
  )
  const blocks: PemBlock[] = []
  for (let i = 0; i < markers.length; i++) {
    const { isBegin, label, end } = markers[i]!
    const next = markers[i + 1]
    const isComplete = isBegin && next?.isBegin === false && next.label === label
    const body = isComplete ? cleaned.slice(end, next.start).replace(/\s+/g, '') : ''
    const isEncrypted = label.startsWith('ENCRYPTED') || body.includes('Proc-Type:4,ENCRYPTED')
    blocks.push({ label, der: BASE64.test(body) ? Buffer.from(body, 'base64') : null, isEncrypted })
    if (isComplete) i++
  }
  return blocks
}

export function formatPem(label: string, der: Buffer): string {
  const lines = der.toString('base64').replace(/.{1,64}/g, '$&\n')
  return `-----BEGIN ${label}-----\n${lines}-----END ${label}-----\n`
}
