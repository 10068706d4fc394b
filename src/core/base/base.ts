// Small tools that every other folder may use, such as the clock, errors, the log and metrics. They import nothing from
// other folders. Import each from its own file. Only flow/ needs an introduction, which flow/flow.ts gives.
