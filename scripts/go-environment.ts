/**
 * The variables of the Go builds of tests and benchmarks. Without debug data, and with a lazier collector, the compiler takes less CPU for
 * the same machine code. Builds with the same flags share the packages in Go's cache.
 */

/** Ignores the user's flags and workspace, and uses the installed Go. `flags`: further ones of `go`. */
export function goEnvironment(env: NodeJS.ProcessEnv, ...flags: readonly string[]): NodeJS.ProcessEnv {
  const all = ['-gcflags=all=-dwarf=false', '-ldflags=-w', ...flags];
  return { ...env, GOTOOLCHAIN: 'local', GOWORK: 'off', GOGC: '400', GOFLAGS: all.join(' ') };
}
