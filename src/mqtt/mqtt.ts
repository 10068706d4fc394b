// SEAM of mqtt/: the vocabulary of MQTT 3.1, 3.1.1 and 5.0 as pure data and functions: packets, properties, reason
// codes, topics, messages. Knows no bytes (codec/) and no connections (transport/). Import from where a thing is made.
//
// Map (made by `make docs`):
//   ack-delay.ts         When is PUBACK sent? This file decides how long it may wait
//   arrival-time.ts      The time of a message, as a boot of the machine and the milliseconds since it
//   arrival.ts           Converts an Arrival (how a client connected) to and from JSON
//   client-id.ts         Client Identifiers that no client can have
//   filter-receiver.ts   The receiver for one of several topic filters that may overlap
//   filter-set.ts        A set of Topic Filters that tells whether any of them matches a topic
//   message-json.ts      The JSON form of a message: its one writer and its one reader
//   message-property.ts  Validates message properties from REST, the library and hooks
//   message.ts           An Application Message as Publication (borrowed) or Message (kept), and its Hold
//   outcome.ts           The result of publishing a message, the same for every source: accepted
//   packet-type.ts       Control Packet types: the high four bits of the first byte (MQTT 5.0 section 2.1.2)
//   packet.ts            The Control Packets of MQTT 3.1, 3.1.1 and 5.0 as plain objects
//   player.ts            Publishes the messages of a replay, each when it is due
//   property.ts          The table of MQTT 5.0 properties (section 2.2.2.2)
//   queued.ts            What queue/ and store/ agree on about queued messages: the keys of queues
//   reason.ts            MQTT 5.0 reason codes (section 2.4) and their equivalents for older clients
//   report-period.ts     Whether a device keeps its period of reporting
//   service-topics.ts    What known remote brokers do with topics that MQTT allows, by the name of their preset
//   site-topics.ts       The topics of a site at the central broker: <prefix>/<name>/<leaf>
//   tcp-keep-alive.ts    Makes the TCP keep-alive of a connection follow its MQTT Keep Alive
//   template.ts          Fills parts of a message into a topic template
//   time-property.ts     The User Property that says when a gateway took a message, for one that may arrive days later
//   topic-sets.ts        Topic Filters as sets of topics: containment and intersection
//   topic-shape.ts       The topics that a template can become, for checks of a configuration
//   topic.ts             Topic Names and Topic Filters: validation, levels, shared subscriptions and matching
//   traceparent.ts       A message's W3C Trace Context, carried in the MQTT 5.0 User Property traceparent
//   varint.ts            The Variable Byte Integer (MQTT 5.0 section 1.5.5)
// codec/
//   codec.ts  Bytes <-> packets, pure functions, one file per packet group
