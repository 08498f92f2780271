/**
 * The tests of the last release's manual that expect a result which was wrong, by their full names, each with the reason. They must
 * fail now. Any other failure is a broken program, and does not belong here. Empty this list when `LAST_RELEASE` changes.
 */
export const CORRECTED_CLAIMS: Readonly<Record<string, string>> = {}
