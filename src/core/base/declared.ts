// What the features add to the types of the rest. Each feature.ts adds its members to these interfaces, so nothing has
// to import a feature to know its log ids, keys or routes, and its types go when its folder goes. Types only.
// biome-ignore-all lint/suspicious/noEmptyInterface: the features add the members

/** The texts of log messages, by id. */
export interface DeclaredMessages {}
/** The keys of sections of the configuration. */
export interface DeclaredSections {}
/** Members of Config. */
export interface DeclaredConfig {}
/** Lists of REST routes. */
export interface DeclaredRoutes {}
/** What a running part leaves for its feature's routes. */
export interface DeclaredOffers {}
/** The options of bridges, by their type. */
export interface DeclaredBridges {}
