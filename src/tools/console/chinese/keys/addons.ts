// The descriptions of the keys of LDAP, Sparkplug, sites and tables in Chinese, by their English text. Part of keys.ts.

export const ADDON_KEYS: Readonly<Record<string, string>> = {
  'URL of a proxy to connect through (http, https or socks5), with user:password@ if it needs them. env = as https_proxy, http_proxy, all_proxy and no_proxy say. Absent = none.':
    '连接时经过的代理的 URL（http、https 或 socks5），需要时加 user:password@。env = 按 https_proxy、http_proxy、all_proxy 和 no_proxy 的设置。未设置时直接连接。',
  'The rule is for members of this LDAP group.': '规则适用于此 LDAP 组的成员。',
  'Whether the directory is used.': '是否使用该目录。',
  'Servers of the directory, ldap:// or ldaps://. If one fails, the next is tried.':
    '目录服务器，ldap:// 或 ldaps://。一台失败时尝试下一台。',
  'Require StartTLS on ldap://. With false, passwords are sent unencrypted.':
    '对 ldap:// 强制使用 StartTLS。设为 false 时密码以明文发送。',
  'CA certificates for the LDAP servers, PEM; absent = those of the system.':
    'LDAP 服务器的 CA 证书（PEM）；未设置时使用系统证书。',
  'Client certificate for the LDAP servers, PEM.': '向 LDAP 服务器出示的证书（PEM）。',
  'File with the key of that certificate, PEM.': '该证书的私钥文件（PEM）。',
  'Account that searches for users and groups. Absent = search anonymously.':
    '用于查找用户和组的账号。未设置时匿名查找。',
  'Password of bind_dn.': 'bind_dn 的密码。',
  'Users are searched below this entry.': '在此条目下查找用户。',
  'Attribute that holds the username; sAMAccountName in Active Directory.':
    '保存用户名的属性；Active Directory 中为 sAMAccountName。',
  'LDAP filter that the entry of a user must also match.': '用户条目还必须匹配的 LDAP 过滤器。',
  'Groups are searched below this entry. Absent = users have no groups.':
    '在此条目下查找组。未设置时用户不属于任何组。',
  'LDAP filter for the groups of a user: %d is its DN, %u its username.':
    '查找用户所属组的 LDAP 过滤器：%d 为用户的 DN，%u 为用户名。',
  'Attribute that holds the name of a group.': '保存组名的属性。',
  'Only members of one of these groups may connect. Empty = all users.': '仅允许这些组的成员连接。留空表示所有用户。',
  'How often users with a session, and their groups, are looked up again. 0 = only at login.':
    '重新查询已有会话的用户及其所属组的间隔。0 表示仅在登录时查询。',
  'Track Sparkplug B edge nodes, devices and hosts, and decode their metrics for rules.':
    '跟踪 Sparkplug B 边缘节点、设备和主机，并为规则解码其指标。',
  'Act as a host application: publish STATE under this id. Absent = publish none.':
    '作为主机应用，以此 ID 发布 STATE。未设置时不发布。',
  'Ask an edge node for its births after a gap in seq, or data that no birth has declared.':
    'seq 不连续或收到未声明的数据时，请求边缘节点重发上线消息。',
  'Retain the latest births below $sparkplug/certificates/.': '在 $sparkplug/certificates/ 下保留最新的上线消息。',
  'Sparkplug metrics whose values are exported to Prometheus; a trailing * matches any suffix.':
    '导出到 Prometheus 的 Sparkplug 指标；末尾的 * 匹配名称的其余部分。',
  'Maximum number of exported states, and of exported values. 0 = none.':
    '导出的状态和数值各自的数量上限。0 表示不导出。',
  'Memory for edge nodes, devices and their metrics.': '边缘节点、设备及其指标可用的内存。',
  'Larger Sparkplug messages are delivered but not decoded.': '超过此大小的 Sparkplug 消息照常投递，但不解码。',
  'Reports, requests and replies use the topics below this prefix and the name of the site.':
    '报告、请求和响应使用“此前缀/站点名称”之下的主题。',
  'Public key that verifies the requests, as a PEM file or PEM text: Ed25519, P-256 or RSA.':
    '用于验证请求的公钥，PEM 文件或 PEM 文本：Ed25519、P-256 或 RSA。',
  'Keys that cannot be changed over REST or from a desk. This block itself is always locked.':
    '不能通过 REST 或运维端更改的配置项。本配置块自身始终锁定。',
  "Folders in which such a change may place a log, a store or another file, besides the gateway's own.":
    '除网关自己的目录外，此类更改还可以在其中放置日志、存储或其他文件的目录。',
  'How long a site tries a change or a start before it goes back, if the request names no time.':
    '请求未指定时间时，站点试运行一次更改或启动的时长，超时则回退。',
  'Name of this gateway among all sites.': '本网关在所有站点中的名称。',
  'Name of the MQTT bridge that carries reports and requests.': '用于传输报告和请求的 MQTT 桥接的名称。',
  'Show the reports of sites in the console and as metrics.': '在控制台和指标中显示各站点的报告。',
  'Maximum number of sites; reports of further ones are ignored.': '站点数量上限；超出部分的报告将被忽略。',
  'SQLite file. It is created with its folder, and several tables may share it.':
    'SQLite 文件。它连同所在文件夹一起创建，可由多个表共用。',
  'A server instead of a file: postgres://user@host/database, mysql:// for MySQL and MariaDB, or the write URL of InfluxDB, which ends in /write?db=NAME or the like.':
    '用服务器代替文件：postgres://user@host/database；MySQL 和 MariaDB 用 mysql://；InfluxDB 用它的写入 URL，其结尾形如 /write?db=NAME。',
  'Name of the table; on an SQL server also schema.table, and in InfluxDB the measurement. Absent = the name of this block.':
    '表的名称；在 SQL 服务器上也可写作 schema.table，在 InfluxDB 中即 measurement。未设置 = 本配置块的名称。',
  'Columns that identify a row. The table then keeps only the newest row for each key. Absent = it keeps every row.':
    '用于标识一行的列。设置后，表中每个键只保留最新的一行。未设置 = 保留所有行。',
  'Columns that become tags in InfluxDB; all others become fields. Required there, even if it is empty.':
    '在 InfluxDB 中作为 tag 的列；其余各列作为 field。使用 InfluxDB 时必须设置，可以为空列表。',
  'Password for url. For InfluxDB without a user, the token.': 'url 的密码。对于不带用户名的 InfluxDB，即令牌。',
  'File with that password; read for each connection.': '存放该密码的文件；每次连接时读取。',
  'Whether TLS is required.': '是否必须使用 TLS。',
  'The rows of this time share one commit. Absent = 100ms, but with a store, an SQLite file commits just before persistence.ack_delay would end for one of its rows, and within a second.':
    '这段时间内的行共用一次提交。未设置 = 100ms；但启用存储时，SQLite 文件会赶在某一行的 persistence.ack_delay 结束之前提交，且不超过一秒。',
  'Age at which rows are deleted, with a unit, such as 30 minutes, 90 days or 6 months. 0 = no limit.':
    '行达到此年龄后即被删除；必须带单位，例如 30 minutes、90 days 或 6 months。0 = 不限。',
  'Older rows beyond this number are deleted. 0 = all are kept.': '超出此数量的较旧的行将被删除。0 = 全部保留。',
};
