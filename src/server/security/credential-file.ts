// The content of password and token files. Nodes and commands share these rules, so that one file means one password to both.
import { decodeText } from '../../base/text-encoding.ts'

/** Large enough for any auth token in UTF-16. The limit stops an endless read of a wrong file such as /dev/zero. */
export const CREDENTIAL_FILE_MAX_BYTES = 65_536

/** Makes the error for a problem with the file. The problem never quotes the secret. */
type InvalidFile = (problem: string) => Error

export function decodeCredentialFile(bytes: Uint8Array, invalid: InvalidFile): string {
  if (bytes.length > CREDENTIAL_FILE_MAX_BYTES)
    throw invalid(`has more than ${CREDENTIAL_FILE_MAX_BYTES} bytes; name a file of one line`)
  const text = decodeText(bytes)
  if (text.trim() === '') throw invalid('is empty')
  if (/[^\P{Cc}\r\n\t]|\ufffd/u.test(text)) throw invalid('is no text in UTF-8 or UTF-16; save it as UTF-8')
  return text
}

export function parsePasswordFile(bytes: Uint8Array, invalid: InvalidFile): string {
  const [line = '', ...more] = decodeCredentialFile(bytes, invalid)
    .split(/[\r\n]/)
    .filter((one) => one.trim() !== '')
  if (more.length > 0) throw invalid('has several lines; keep only the password')
  // cmd.exe appends a space in `echo secret > file`. Reject rather than guess, which could set an unintended password.
  if (line !== line.trim()) throw invalid('has a blank before or behind the password; remove it')
  return line
}
