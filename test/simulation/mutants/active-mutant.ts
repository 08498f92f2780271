/** The global variable that the branches of mutant-switch.ts read. */
export const ACTIVE_MUTANT = 'vltavaActiveMutant'

/** @param id null for the unchanged product */
export function activateMutant(id: string | null): void {
  Object.assign(globalThis, { [ACTIVE_MUTANT]: id })
}
