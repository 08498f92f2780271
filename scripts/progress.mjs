// Tells the person at a terminal what a slow script is doing. Logs and pipes get nothing.
import { closeSync, constants, openSync, writeSync } from 'node:fs'
import { isatty } from 'node:tty'

// The README's install command passes --silent to `npm pack` only to keep npm's banner out of stdout.
const isSilent = () =>
  process.env['npm_config_loglevel'] === 'silent' && process.env['npm_command'] !== 'pack'
// The carriage return overwrites npm's spinner.
/** @param {string} text */
const lineOf = (text) => `\rvltava: ${text}\n`

/** @param {string} text */
export function showProgress(text) {
  if (!isSilent() && isatty(2)) process.stderr.write(lineOf(text))
}

/**
 * npm captures the output of a dependency's scripts, so during an installation only the controlling terminal reaches the user.
 * @param {string} text
 */
export function showInstallProgress(text) {
  if (isSilent() || isatty(2)) return showProgress(text)
  try {
    const terminal = openSync('/dev/tty', constants.O_WRONLY)
    writeSync(terminal, lineOf(text))
    closeSync(terminal)
  } catch {
    // There is no controlling terminal, as in CI, or no /dev/tty, as on Windows.
  }
}
