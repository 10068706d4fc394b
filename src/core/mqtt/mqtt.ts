// The terms of MQTT 3.1, 3.1.1 and 5.0 as types and functions: packets, properties, reason codes, topics and messages.
// Begin with message.ts and topic.ts, and import each thing from its own file. Their bytes are in codec/, and
// connections are in transport/.
