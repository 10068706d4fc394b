// Further sentences of the gateway, by their English, with gaps as in a phrase. A test fails if one is reworded there.

export const REFUSAL_WORDS: Readonly<Record<string, string>> = {
  'cannot be used with {key}; put it into a second rule that reads the results':
    '不能与 {key} 一起使用；请放入读取其结果的第二条规则',
  'must be at least 1s and divide a day, as 10s, 1m, 15m, 1h and 1d do':
    '必须至少为 1s 且能整除一天，例如 10s、1m、15m、1h 和 1d',
  'cannot be combined with to_table; add a second rule for it': '不能与 to_table 同时使用；请为它另加一条规则',
  'cannot be used with silent_for; split in one rule, and watch its results in another':
    '不能与 silent_for 一起使用；请在一条规则中拆分，在另一条中监视其结果',
  'cannot be used with silent_for, which forwards no messages': '不能与 silent_for 一起使用，后者不转发消息',
  'has no effect without {key}': '没有 {key} 时无效',
  'no NNG bridge named "{name}" sends': '没有名为“{name}”的发送型 NNG 桥接',
  'no NNG bridge named "{name}" receives': '没有名为“{name}”的接收型 NNG 桥接',
  '{field} stays as it is': '{field} 将保持原样',
  'the site reports through {key}, which must exist': '站点通过 {key} 上报，它必须存在',
  'there is no such table': '没有这个表',
  'no webhook is configured': '未配置 webhook',
  'where is false': 'where 为假',
  'time gives no usable time, so the open window or the time of arrival is used':
    'time 没有给出可用的时间，因此使用当前窗口或到达时间',
  'is required with this preset: the device id': '使用此预设时必填：设备 ID',
  'there are no rules, so no requests are sent': '没有规则，因此不会发送请求',
  'there are no rules, so nothing is sent': '没有规则，因此不会发送任何内容',
  'there are no rules, so nothing is published': '没有规则，因此不会发布任何内容',
  'TLS failure': 'TLS 出错',
  'a certificate cannot be read': '无法读取证书',
  'a name of up to 128 letters, digits and _ . : @ - expected, with a letter or digit first':
    '名称最多 128 个字符，可含字母、数字和 _ . : @ -，并以字母或数字开头',
  'an authentication source cannot be used': '无法使用某个认证来源',
  'without username and password the server listens on 127.0.0.1 only': '没有用户名和密码时，服务器只监听 127.0.0.1',
  'no_auth asks for no login, and jwt accepts only tokens': 'no_auth 不要求登录，而 jwt 只接受令牌',
  'topics below $SYS belong to the gateway': '$SYS 下的主题属于网关',
  'this user can be changed only in the configuration file': '此用户只能在配置文件中修改',
  'this gateway is a standby; ask the owner': '此网关是备用节点；请向主节点发出请求',
  'no such file': '没有这个文件',
  'prefix must be the beginning of a topic, without wildcards': 'prefix 必须是主题的开头部分，且不含通配符',
  'Role not found': '没有这个角色',
  'Group not found': '没有这个组',
  'Client not found': '没有这个用户',
  'Invalid ACL topic': '权限的主题过滤器无效',
  'ACL with this topic already exists': '已有针对此主题的权限',
  'anonymous clients would be refused': '匿名客户端将被拒绝',
  'the user name would be unknown': '该用户名将不再存在',
  'the password would change': '密码将会改变',
  'TLS 1.2 would be refused': 'TLS 1.2 将被拒绝',
  'not all fit into max_connections': 'max_connections 容纳不下全部连接',
  'nothing would listen at the address in use': '所用的地址将不再有监听器',
};
