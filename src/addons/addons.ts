// The optional features that watch, change or store messages, each in a folder of its own. Begin with the file that has
// the folder's name. gateway/optional/ loads a feature when the configuration enables it. Features reach the broker
// only through broker/broker.ts. They do not depend on each other, but share sink/.
