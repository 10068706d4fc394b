declare module 'feature-consoles' {
  export const CONSOLES: readonly import('./lib/feature-console.ts').FeatureConsole[];
}
